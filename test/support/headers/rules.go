package main

import (
	"go/ast"
	"go/token"
	"strings"
)

type finding struct {
	pos  token.Pos
	text string
}

func findings(file *ast.File) (found []finding) {
	if ast.IsGenerated(file) {
		return nil
	}
	for node := range ast.Preorder(file) {
		if header := headerOf(node); header != nil && changesState(header) {
			found = append(found, finding{header.Pos(), "this header changes state; put its statement on a line of its own"})
		}
		if assignments(node) >= 3 {
			found = append(found, finding{node.Pos(), "this statement has three or more assignments; split it"})
		}
		for _, pos := range unbracketedAnds(node) {
			found = append(found, finding{pos, "this && is mixed with ||; add brackets, or name the parts"})
		}
	}
	return found
}

func headerOf(node ast.Node) ast.Stmt {
	switch statement := node.(type) {
	case *ast.IfStmt:
		return statement.Init
	case *ast.SwitchStmt:
		return statement.Init
	case *ast.TypeSwitchStmt:
		return statement.Init
	}
	return nil
}

// changesState lets a header declare variables, or assign a call's results if the last of them is an error.
func changesState(header ast.Stmt) bool {
	assignment, ok := header.(*ast.AssignStmt)
	if !ok {
		return true // a call, an increment or a send
	}
	last, isVariable := assignment.Lhs[len(assignment.Lhs)-1].(*ast.Ident)
	assignsError := isVariable && len(assignment.Rhs) == 1 && (last.Name == "err" || strings.HasSuffix(last.Name, "Err"))
	return assignment.Tok != token.DEFINE && !assignsError
}

// assignments counts the results of one call as one assignment.
func assignments(node ast.Node) int {
	switch statement := node.(type) {
	case *ast.AssignStmt:
		return len(statement.Rhs)
	case *ast.ValueSpec:
		return len(statement.Values)
	}
	return 0
}

// unbracketedAnds returns the position of each && that is a direct operand of an ||.
func unbracketedAnds(node ast.Node) (found []token.Pos) {
	or, ok := node.(*ast.BinaryExpr)
	if !ok || or.Op != token.LOR {
		return nil
	}
	for _, operand := range []ast.Expr{or.X, or.Y} {
		if and, ok := operand.(*ast.BinaryExpr); ok && and.Op == token.LAND {
			found = append(found, and.OpPos)
		}
	}
	return found
}
