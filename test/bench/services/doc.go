// Package services measures data services as apps get them from the micro cloud of this machine
// (make micro; without one it skips) beside the same server run by hand:
//
//	scripts/bench ./test/bench/services
package services
