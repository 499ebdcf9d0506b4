package metadatalog

import (
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// entry is a folder, which has children, or a file, which has a text.
type entry struct {
	children map[string]*entry
	text     string
}

func folder() *entry { return &entry{children: map[string]*entry{}} }

func file(text string) *entry { return &entry{text: text} }

// add puts an entry into a folder, and returns it.
func (e *entry) add(name string, child *entry) *entry {
	e.children[name] = child
	return child
}

func (e *entry) names() []string { return slices.Sorted(maps.Keys(e.children)) }

// find follows an absolute path; nil if it leads nowhere.
func (e *entry) find(p string) *entry {
	for name := range strings.SplitSeq(strings.Trim(p, "/"), "/") {
		if name == "" {
			continue
		}
		if e = e.children[name]; e == nil {
			return nil
		}
	}
	return e
}

// shell is one session.
type shell struct {
	root    *entry
	dir     string
	out     io.Writer
	history []string
}

// shellCommand is what can be typed. Texts are those of Kafka's shell.
type shellCommand struct {
	name, what string
	argument   string // the name of its arguments
	help       string // of these
	min, max   int    // how many there are
	run        func(sh *shell, args []string) bool
}

// many is as many arguments as one likes.
const many = 1 << 20

// shellCommands is a function because the commands speak of one another.
func shellCommands() []shellCommand {
	return []shellCommand{
		{"cat", "Print files.", "targets", "The files to print.", 1, many, (*shell).cat},
		{"cd", "Change directory.", "target", "The new directory.", 0, 1, (*shell).cd},
		{"exit", "Leave the shell.", "", "", 0, 0, nil},
		{"find", "List paths recursively.", "paths", "The directories to search.", 0, many, (*shell).find},
		{"help", "List the commands.", "", "", 0, 0, (*shell).help},
		{"history", "List earlier commands.", "count", "How many to list.", 0, 1, (*shell).past},
		{"ls", "List directories.", "targets", "The directories or files to list.", 0, many, (*shell).ls},
		{"man", "Describe one command.", "cmd", "The command's name.", 1, 1, (*shell).man},
		{"pwd", "Print the current directory.", "", "", 0, 0, func(sh *shell, _ []string) bool { return sh.say("%s", sh.dir) }},
		{"tree", "Print directories and their files as a tree.", "targets", "The roots of the trees.", 1, many, (*shell).tree},
	}
}

// say prints a line.
func (sh *shell) say(format string, args ...any) bool {
	fmt.Fprintf(sh.out, format+"\n", args...)
	return true
}

// fail is say for what did not work.
func (sh *shell) fail(format string, args ...any) bool { return !sh.say(format, args...) }

// run runs a command, and reports whether it could.
func (sh *shell) run(words []string) bool {
	commands := shellCommands()
	i := slices.IndexFunc(commands, func(c shellCommand) bool { return c.name == words[0] })
	if i < 0 {
		var names []string
		for _, c := range shellCommands() {
			names = append(names, "'"+c.name+"'")
		}
		return sh.fail("unknown command '%s'; use one of %s", words[0], strings.Join(names, ", "))
	}
	c, args := commands[i], words[1:]
	for _, a := range args {
		if strings.HasPrefix(a, "-") && len(a) > 1 {
			return sh.fail("%s takes no flag '%s'", c.name, a)
		}
	}
	switch {
	case len(args) < c.min:
		return sh.fail("%s needs an argument; see man %[1]s", c.name)
	case len(args) > c.max:
		return sh.fail("%s has too many arguments: '%s'", c.name, strings.Join(args[c.max:], " "))
	case c.run == nil:
		return true // exit, where there is nothing to leave
	}
	return c.run(sh, args)
}

func (sh *shell) absolute(p string) string {
	if !path.IsAbs(p) {
		p = path.Join(sh.dir, p)
	}
	return path.Clean(p)
}

// place is an entry, and how who asked calls it.
type place struct {
	name string
	*entry
}

// glob finds what a path means, in which * and ? stand for what is there; nothing if it leads nowhere.
func (sh *shell) glob(pattern string) (found []place) {
	if !strings.ContainsAny(pattern, "*?[{") {
		if e := sh.root.find(sh.absolute(pattern)); e != nil {
			found = append(found, place{pattern, e})
		}
		return found
	}
	at := []place{{"", sh.root}}
	for name := range strings.SplitSeq(strings.Trim(sh.absolute(pattern), "/"), "/") {
		var next []place
		for _, p := range at {
			for _, child := range p.names() {
				if ok, err := path.Match(name, child); ok && err == nil {
					next = append(next, place{p.name + "/" + child, p.children[child]})
				}
			}
		}
		at = next
	}
	return at
}

// each visits what the arguments mean, and reports whether all lead somewhere. missing is the format of the line
// for one that does not.
func (sh *shell) each(args []string, missing string, visit func(place)) bool {
	ok := true
	for _, a := range args {
		found := sh.glob(a)
		if len(found) == 0 {
			ok = sh.fail(missing, a)
		}
		for _, p := range found {
			visit(p)
		}
	}
	return ok
}

func (sh *shell) cat(args []string) bool {
	areFiles := true
	ok := sh.each(args, "cat: %s: No such file or directory.", func(p place) {
		if p.children != nil {
			areFiles = sh.fail("cat: %s: Is a directory", p.name)
			return
		}
		sh.say("%s", p.text)
	})
	return ok && areFiles
}

func (sh *shell) cd(args []string) bool {
	to := "/"
	if len(args) > 0 {
		to = args[0]
	}
	switch e := sh.root.find(sh.absolute(to)); {
	case e == nil:
		return sh.fail("cd: %s: no such directory.", to)
	case e.children == nil:
		return sh.fail("cd: %s: not a directory.", to)
	}
	sh.dir = sh.absolute(to)
	return true
}

// ls lists files first, then each folder.
func (sh *shell) ls(args []string) bool {
	if len(args) == 0 {
		args = []string{sh.dir}
	}
	var files []string
	var folders []place
	ok := sh.each(args, "ls: %s: no such file or directory.", func(p place) {
		if p.children == nil {
			files = append(files, path.Base(p.name))
		} else {
			folders = append(folders, p)
		}
	})
	for _, name := range files {
		sh.say("%s", name)
	}
	for i, p := range folders {
		if i > 0 || len(files) > 0 {
			sh.say("")
		}
		if len(folders) > 1 || len(files) > 0 {
			sh.say("%s:", path.Base(sh.absolute(p.name)))
		}
		for _, name := range p.names() {
			sh.say("%s", name)
		}
	}
	return ok
}

func (sh *shell) find(args []string) bool {
	if len(args) == 0 {
		args = []string{"."}
	}
	return sh.each(args, "find: %s: no such file or directory.", func(p place) { sh.below(p.name, p.entry) })
}

func (sh *shell) below(name string, e *entry) {
	sh.say("%s", name)
	for _, child := range e.names() {
		sh.below(strings.TrimSuffix(name, "/")+"/"+child, e.children[child])
	}
}

func (sh *shell) tree(args []string) bool {
	return sh.each(args, "tree: %s: No such file or directory.", func(p place) { sh.branch(p.entry, "") })
}

func (sh *shell) branch(e *entry, indent string) {
	if e.children == nil {
		sh.say("%s%s", indent, e.text)
	}
	for _, name := range e.names() {
		sh.say("%s%s:", indent, name)
		sh.branch(e.children[name], indent+"  ")
	}
}

func (sh *shell) past(args []string) bool {
	from := 0
	if len(args) > 0 {
		n, err := strconv.Atoi(args[0])
		if err != nil || n < 0 {
			return sh.fail("history: '%s' is not a number", args[0])
		}
		from = max(0, len(sh.history)-n)
	}
	for i, line := range sh.history[from:] {
		sh.say("%5d  %s", from+i, line)
	}
	return true
}

func (sh *shell) man(args []string) bool {
	for _, c := range shellCommands() {
		if c.name != args[0] {
			continue
		}
		usage := c.name
		switch {
		case c.max == 0:
		case c.max == 1 && c.min == 1:
			usage += " " + c.argument
		case c.max == 1:
			usage += " [" + c.argument + "]"
		case c.min == 1:
			usage += fmt.Sprintf(" %[1]s [%[1]s ...]", c.argument)
		default:
			usage += fmt.Sprintf(" [%[1]s [%[1]s ...]]", c.argument)
		}
		sh.say("%s: %s\n\nusage: %s", c.name, c.what, usage)
		if c.max > 0 {
			sh.say("\narguments:\n  %-21s  %s", c.argument, c.help)
		}
		return true
	}
	return sh.fail("man: there is no command %s; help lists them", args[0])
}

func (sh *shell) help([]string) bool {
	var names []string
	for _, c := range shellCommands() {
		names = append(names, c.name)
	}
	all := "{" + strings.Join(names, ",") + "}"
	sh.say("Browse the cluster's metadata as a tree of files.\n\nusage: %s ...\n\ncommands:", all)
	for _, c := range shellCommands() {
		sh.say("    %-19s  %s", c.name, c.what)
	}
	return true
}
