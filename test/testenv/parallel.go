package testenv

import (
	"flag"
	"runtime"
	"strconv"
)

// MostlyWaiting has twice as many parallel tests run at a time as there are processors, unless
// -parallel says how many. It is for the TestMain of a package whose tests wait for real clocks.
func MostlyWaiting() {
	// The command line is parsed later, and overrides this.
	if err := flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
}
