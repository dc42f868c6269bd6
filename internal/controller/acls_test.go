package controller

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// withAuthorizer returns a cluster that has ACLs.
func withAuthorizer(t *testing.T) *script {
	s := racked(t, "a")
	s.world.config = testConfig(t, "authorizer.class.name="+config.StandardAuthorizer)
	return s
}

func creationOfACL(change func(*kmsg.CreateACLsRequestCreation)) kmsg.CreateACLsRequestCreation {
	c := kmsg.NewCreateACLsRequestCreation()
	c.ResourceType, c.ResourceName, c.ResourcePatternType = kmsg.ACLResourceTypeTopic, "t", kmsg.ACLResourcePatternTypeLiteral
	c.Principal, c.Host, c.Operation, c.PermissionType = "User:a", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
	change(&c)
	return c
}

// TestCreateACLs compares codes and texts with those of Kafka's AclApis and AclControlManager.
func TestCreateACLs(t *testing.T) {
	type C = kmsg.CreateACLsRequestCreation
	s := withAuthorizer(t)
	for _, test := range []struct {
		change func(*C)
		want   string
	}{
		{func(*C) {}, ""},
		{func(*C) {}, ""}, // again
		{func(c *C) { c.Operation = 15 }, ""},
		{func(c *C) { c.Host = "10.0.0.0/8" }, ""},
		{func(c *C) { c.Host = "not an address" }, ""},
		{func(c *C) { c.ResourceType, c.ResourceName = kmsg.ACLResourceTypeCluster, "kafka-cluster" }, ""},
		{func(c *C) { c.ResourceType = kmsg.ACLResourceTypeCluster }, "INVALID_REQUEST The only valid name for the CLUSTER resource is kafka-cluster"},
		{func(c *C) { c.ResourceName = "" }, "INVALID_REQUEST Invalid empty resource name"},
		{func(c *C) { c.ResourceType = kmsg.ACLResourceTypeAny }, "INVALID_REQUEST Invalid resourceType ANY"},
		{func(c *C) { c.ResourceType = 99 }, "INVALID_REQUEST Invalid resourceType UNKNOWN"},
		{func(c *C) { c.ResourcePatternType = kmsg.ACLResourcePatternTypeMatch }, "INVALID_REQUEST Invalid patternType MATCH"},
		{func(c *C) { c.Operation = kmsg.ACLOperationAny }, "INVALID_REQUEST Invalid operation ANY"},
		{func(c *C) { c.Operation = 99 }, "INVALID_REQUEST Invalid operation UNKNOWN"},
		{func(c *C) { c.PermissionType = kmsg.ACLPermissionTypeAny }, "INVALID_REQUEST Invalid permissionType ANY"},
		{func(c *C) { c.Principal = "a" }, "INVALID_REQUEST Could not parse principal from `a` (no colon is present separating the principal type from the principal name)"},
		{func(c *C) { c.Host = "" }, "INVALID_REQUEST Host pattern cannot be null or empty"},
		{func(c *C) { c.Host = "10.0.0.0/33" }, "INVALID_REQUEST Invalid CIDR notation '10.0.0.0/33': Could not parse [10.0.0.0/33]"},
	} {
		req := kmsg.NewPtrCreateACLsRequest()
		req.Creations = []C{creationOfACL(test.change)}
		r := s.ask(req).(*kmsg.CreateACLsResponse).Results[0]
		got := ""
		if r.ErrorCode != 0 {
			got = kerr.TypedErrorForCode(r.ErrorCode).Message + " " + *r.ErrorMessage
		}
		if got != test.want {
			t.Errorf("%+v: %q, want %q", req.Creations[0], got, test.want)
		}
	}
	if n := s.img.ACLCount(); n != 5 {
		t.Errorf("%d ACLs were made, want 5", n)
	}
}

func TestRangesInACLsNeedTheirVersion(t *testing.T) {
	s := withAuthorizer(t)
	d := metadata.NewDelta(s.img)
	if err := d.Replay(&records.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: 30}); err != nil {
		t.Fatal(err)
	}
	s.img = d.Apply(s.img.Offset+1, 1)
	req := kmsg.NewPtrCreateACLsRequest()
	req.Creations = append(req.Creations, creationOfACL(func(c *kmsg.CreateACLsRequestCreation) { c.Host = "10.0.0.0/8" }))
	r := s.ask(req).(*kmsg.CreateACLsResponse).Results[0]
	if r.ErrorCode != kerr.UnsupportedVersion.Code || *r.ErrorMessage != "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher." {
		t.Errorf("%+v", r)
	}
}

func TestDeleteACLs(t *testing.T) {
	s := withAuthorizer(t)
	create := kmsg.NewPtrCreateACLsRequest()
	for _, name := range []string{"a", "b", "ab"} {
		create.Creations = append(create.Creations, creationOfACL(func(c *kmsg.CreateACLsRequestCreation) { c.ResourceName = name }))
	}
	create.Creations = append(create.Creations, creationOfACL(func(c *kmsg.CreateACLsRequestCreation) {
		c.ResourceName, c.ResourcePatternType = "a", kmsg.ACLResourcePatternTypePrefixed
	}))
	s.ask(create)
	filter := func(name string, pattern kmsg.ACLResourcePatternType) kmsg.DeleteACLsRequestFilter {
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourcePatternType, f.ResourceName = kmsg.ACLResourceTypeAny, pattern, &name
		f.Operation, f.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		return f
	}
	req := kmsg.NewPtrDeleteACLsRequest()
	req.Filters = []kmsg.DeleteACLsRequestFilter{
		filter("ab", kmsg.ACLResourcePatternTypeMatch), filter("ab", kmsg.ACLResourcePatternTypeLiteral), filter("a", 99), filter("x", kmsg.ACLResourcePatternTypeAny),
	}
	var got []string
	for _, r := range s.ask(req).(*kmsg.DeleteACLsResponse).Results {
		line := fmt.Sprint(r.ErrorCode)
		var names []string
		for _, m := range r.MatchingACLs {
			names = append(names, fmt.Sprintf(" %s %s", m.ResourcePatternType, m.ResourceName))
		}
		slices.Sort(names)
		for _, name := range names {
			line += name
		}
		got = append(got, line)
	}
	// The second filter finds what the first has found, as in Kafka.
	if diff := cmp.Diff([]string{"0 LITERAL ab PREFIXED a", "0 LITERAL ab", "42", "0"}, got); diff != "" {
		t.Error(diff)
	}
	if n := s.img.ACLCount(); n != 2 {
		t.Errorf("%d ACLs are left, want 2", n)
	}
}

// TestACLLimits: a request beyond the limit changes nothing, and its error names the limit.
func TestACLLimits(t *testing.T) {
	s := withAuthorizer(t)
	s.world.newID = uuid.Random // the script has only 256
	var all []kmsg.CreateACLsRequestCreation
	for i := range maxACLsPerRequest + 1 {
		all = append(all, creationOfACL(func(c *kmsg.CreateACLsRequestCreation) { c.ResourceName = fmt.Sprint(i) }))
	}
	expect := func(code int16, message *string, want string, acls int) {
		t.Helper()
		got := ""
		if code != 0 {
			got = kerr.TypedErrorForCode(code).Message + " " + *message
		}
		if got != want || s.img.ACLCount() != acls {
			t.Fatalf("%q with %d ACLs, want %q with %d", got, s.img.ACLCount(), want, acls)
		}
	}
	create := func(some []kmsg.CreateACLsRequestCreation) (int16, *string) {
		r := s.ask(&kmsg.CreateACLsRequest{Creations: some}).(*kmsg.CreateACLsResponse).Results[len(some)-1]
		return r.ErrorCode, r.ErrorMessage
	}
	code, message := create(all)
	expect(code, message, "POLICY_VIOLATION One request creates at most 10000 ACLs.", 0)
	create(all[1:])
	code, message = create(all[:1])
	expect(code, message, "", len(all))

	ofUser := kmsg.DeleteACLsRequestFilter{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Principal: &all[0].Principal, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
	remove := func(f kmsg.DeleteACLsRequestFilter) (int16, *string) {
		r := s.ask(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{f}}).(*kmsg.DeleteACLsResponse).Results[0]
		return r.ErrorCode, r.ErrorMessage
	}
	code, message = remove(ofUser)
	expect(code, message, "INVALID_REQUEST The filters match 10001 ACLs, and one request deletes at most 10000.", len(all))
	ofUser.ResourceName = &all[7].ResourceName
	code, message = remove(ofUser)
	expect(code, message, "", len(all)-1)
}

func TestNoAuthorizer(t *testing.T) {
	s := racked(t, "a")
	create, remove := kmsg.NewPtrCreateACLsRequest(), kmsg.NewPtrDeleteACLsRequest()
	create.Creations = append(create.Creations, creationOfACL(func(*kmsg.CreateACLsRequestCreation) {}))
	remove.Filters = append(remove.Filters, kmsg.NewDeleteACLsRequestFilter())
	if code := s.ask(create).(*kmsg.CreateACLsResponse).Results[0].ErrorCode; code != kerr.SecurityDisabled.Code {
		t.Errorf("CreateAcls: error code %d", code)
	}
	if code := s.ask(remove).(*kmsg.DeleteACLsResponse).Results[0].ErrorCode; code != kerr.SecurityDisabled.Code {
		t.Errorf("DeleteAcls: error code %d", code)
	}
}
