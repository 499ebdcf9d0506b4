// Package requesttest checks two rules that hold for every request of every coordinator:
//
//   - A refused request leaves the state as it was.
//   - Another request may write its records at any point in the middle of a request. The two responses and
//     the final state are then those of some order in which one request followed the other's response.
//
// It knows no API. It finds a handler by the request's name, reads error codes and state by reflection, and
// so also covers the fields that a later change adds. A coordinator supplies only random requests.
//
// Called by the tests of the coordinators. Never used by a node.
package requesttest
