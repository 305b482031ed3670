package compatibility

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

// TestGoClientAPI compares the declarations that the Go client exports.
func TestGoClientAPI(t *testing.T) {
	buildBoth(t)
	compareFacts(t, func(v *version) []string {
		facts := packageFacts(t, filepath.Join(v.sourceDir(), "client"))

		// The client exports this type through an alias.
		for _, fact := range packageFacts(t, filepath.Join(v.sourceDir(), "client/internal/transport")) {
			if strings.HasPrefix(fact, "UnreachableError.") {
				facts = append(facts, fact)
			}
		}
		return facts
	})
}

func packageFacts(t *testing.T, dir string) (facts []string) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*.go")) // the pattern is valid
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.FileExports(file)
		facts = append(facts, declarationFacts(file)...)
	}
	return facts
}

func declarationFacts(file *ast.File) (facts []string) {
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.FuncDecl:
			facts = append(facts, functionFacts(node)...)
		case *ast.TypeSpec:
			facts = append(facts, typeFacts(node)...)
		case *ast.ValueSpec:
			for _, name := range node.Names {
				facts = append(facts, name.Name+" is a value")
			}
		}
	}
	return facts
}

func functionFacts(function *ast.FuncDecl) []string {
	function.Body = nil // its declarations are local
	name := function.Name.Name
	if function.Recv != nil {
		name = strings.TrimPrefix(fieldTypes(function.Recv)[0], "*") + "." + name
	}

	if !token.IsExported(name) {
		return nil
	}
	return []string{fmt.Sprintf("%s takes %q and returns %q", name, fieldTypes(function.Type.Params), fieldTypes(function.Type.Results))}
}

func typeFacts(spec *ast.TypeSpec) []string {
	facts := []string{spec.Name.Name + " is a type"}
	if structure, ok := spec.Type.(*ast.StructType); ok {
		for _, field := range structure.Fields.List {
			for _, name := range field.Names {
				facts = append(facts, fmt.Sprintf("%s.%s has the type %s", spec.Name, name, types.ExprString(field.Type)))
			}
		}
	}
	return facts
}

// fieldTypes returns the type of each parameter or result, whose name no caller depends on.
func fieldTypes(fields *ast.FieldList) (all []string) {
	if fields == nil {
		return nil
	}
	for _, field := range fields.List {
		for range max(1, len(field.Names)) {
			all = append(all, types.ExprString(field.Type))
		}
	}
	return all
}
