package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
)

// durationsSince is release 0.10.0.
const durationsSince = "e5a848ca"

// withoutTests leaves out the code whose numbers come from no user.
var withoutTests = []string{":!*_test.go", ":!test", ":!bench", ":!examples", ":!internal/sim", ":!internal/env/sim", ":!internal/duration"}

var timeUnit = regexp.MustCompile(`^(float64\()?time\.(Microsecond|Millisecond|Second|Minute|Hour)\)?$`)

// rawDurations finds the conversions between numbers and durations that wrap around.
func rawDurations(file *ast.File) (found []finding) {
	if ast.IsGenerated(file) {
		return nil
	}
	for node := range ast.Preorder(file) {
		expr, _ := node.(ast.Expr)
		switch {
		case isTimesUnit(expr, isDurationOfVariable):
			found = append(found, finding{node.Pos(), "this product can wrap around; use duration.Millis, Seconds or Of"})
		case isTimesUnit(operandOf(expr, "time.Duration"), isVariable):
			found = append(found, finding{node.Pos(), "this conversion can wrap around; use duration.Scale"})
		case isMilliseconds(operandOf(expr, "int32")):
			found = append(found, finding{node.Pos(), "this conversion wraps around after 24 days; use duration.Int32Millis"})
		}
	}
	return found
}

// operandOf returns x if expr converts x to the named type, and otherwise nil.
func operandOf(expr ast.Expr, typeName string) ast.Expr {
	call, ok := expr.(*ast.CallExpr)
	if !ok || len(call.Args) != 1 || types.ExprString(call.Fun) != typeName {
		return nil
	}
	return ast.Unparen(call.Args[0])
}

// isTimesUnit reports whether expr multiplies a unit of time by a factor of some kind.
func isTimesUnit(expr ast.Expr, isFactor func(ast.Expr) bool) bool {
	product, ok := expr.(*ast.BinaryExpr)
	if !ok || product.Op != token.MUL {
		return false
	}
	if timeUnit.MatchString(types.ExprString(product.X)) {
		return isFactor(product.Y)
	}
	return timeUnit.MatchString(types.ExprString(product.Y)) && isFactor(product.X)
}

func isVariable(expr ast.Expr) bool {
	_, isLiteral := expr.(*ast.BasicLit)
	return expr != nil && !isLiteral
}

func isDurationOfVariable(expr ast.Expr) bool { return isVariable(operandOf(expr, "time.Duration")) }

func isMilliseconds(expr ast.Expr) bool {
	call, ok := expr.(*ast.CallExpr)
	if !ok {
		return false
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	return ok && method.Sel.Name == "Milliseconds"
}
