package clientconfig

import (
	"errors"

	kafka "github.com/twmb/franz-go/pkg/sasl"
)

// The values with which properties ask for an IAM identity at Amazon MSK.
const (
	mskMechanism     = "AWS_MSK_IAM"                                                     // of sasl.mechanism
	mskTokenHandler  = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler" // of sasl.login.callback.handler.class
	mskProfileOption = "awsProfileName"                                                  // of the login module
)

// An MSKLogin returns the mechanism AWS_MSK_IAM or OAUTHBEARER, by its name, for the options of
// Amazon's login module.
type MSKLogin func(mechanism string, options map[string]string) kafka.Mechanism

var mskLogin MSKLogin

// RegisterMSK lets clients authenticate to Amazon MSK. Package ottla calls it, so the packages
// below do not link Amazon's SDK. It must not run concurrently with other functions.
func RegisterMSK(login MSKLogin) { mskLogin = login }

func mskMechanismFor(name string, options map[string]string) (kafka.Mechanism, error) {
	if mskLogin == nil {
		return nil, errors.New("this program cannot authenticate to Amazon MSK: run the ottla binary")
	}
	return mskLogin(name, options), nil
}
