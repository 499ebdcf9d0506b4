// Package stall measures how long appends wait for their disks, and bounds the requests that wait for one.
//
// Logs call Begin and End around each append and each fsync that a producer waits for. The broker
// reads the result to report a sick disk to the controller, and to keep its health routes responsive.
//
// Never touches a disk, and holds no lock while an append runs. An append costs two atomic additions,
// and an idle broker runs no timer.
package stall
