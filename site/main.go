package main

import (
	"errors"
	"fmt"
	"os"
)

func main() {
	err := errors.New("usage: site stage DIR, or site check DIR")
	switch {
	case len(os.Args) != 3:
	case os.Args[1] == "stage":
		err = stage(os.DirFS("."), os.Args[2])
	case os.Args[1] == "check":
		err = checkLinks(os.DirFS(os.Args[2]))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
