// Package server owns the listeners and connections of a node (Kafka's SocketServer). It parses
// each request's header, finds the handler in the dispatch table (dispatch.go), lets a
// connection's requests take effect in their order (order.go), and writes their responses in the same order.
// request.go has those steps.
//
// Called by node. A handler runs on the goroutine of its connection, and may respond from any
// goroutine. The decoded request points into the buffer that it was read into (its frame). That
// buffer returns to a pool when the handler responds, so the handler must copy what it keeps.
//
// Never interprets a request, except for ApiVersions, the SASL APIs and Envelope. It advertises
// exactly the APIs in the table. A client that sends anything else, or a malformed request, is
// logged once with its address and disconnected.
//
// # The cost of a request
//
// A request is charged by the number of its array elements, and a response only once it is built. A
// handler must therefore not multiply the elements by anything large, such as the size of some state,
// another array, or a name that it quotes for each partition. request_cost.go drops repeated names
// before the handler runs, and package pattern measures a regular expression before it is compiled.
//
// test/requests/cost_test.go checks sizes and memory. A quadratic loop shows only in time, so run
// BenchmarkGeneratedRequests in test/requests, with -benchtime 1x -v, after changing a handler.
//
// Sources: KIP-35, KIP-482, KIP-511 (ApiVersions); KIP-584, KIP-1022 (features); KIP-110 and
// KAFKA-18659 (Produce is advertised from version 0).
package server
