"""Prints the classes that a package exports, as JSON for declarations.ts.

It parses the sources, because importing them would need the built library.
"""

import ast
import json
import sys
from pathlib import Path
from typing import TypedDict

# An app constructs these itself. The other classes have no constructor of their own, or are returned by calls.
CONSTRUCTED = {"AsyncClient", "Client"}

# Signatures have these names, which the package does not export.
SPELLED_OUT = {"FilePath": "str | os.PathLike[str]", "NO_RULES": "Shape()", "builtins.list": "list"}

# The special methods, and the statements that they allow.
STATEMENTS = {"__enter__": "with", "__aenter__": "async with", "__iter__": "for", "__aiter__": "async for"}

Function = ast.FunctionDef | ast.AsyncFunctionDef


class Declaration(TypedDict):
    name: str
    signature: str
    doc: str
    members: list["Declaration"]


class SpellOut(ast.NodeTransformer):
    def visit(self, node: ast.AST) -> ast.AST:
        if isinstance(node, ast.Name | ast.Attribute) and ast.unparse(node) in SPELLED_OUT:
            return ast.parse(SPELLED_OUT[ast.unparse(node)], mode="eval").body
        return self.generic_visit(node)


def source(node: ast.AST) -> str:
    return ast.unparse(SpellOut().visit(node))


def parameters(function: Function) -> str:
    """The parameters as a caller sees them, without `self`."""
    arguments = function.args
    arguments.args = [argument for argument in arguments.args if argument.arg != "self"]
    # Every parameter has a type, and `ast` leaves out the spaces that PEP 8 then asks for around `=`.
    return source(arguments).replace("=", " = ")


def method(function: Function) -> Declaration:
    decorators = [source(decorator) for decorator in function.decorator_list]
    result = source(function.returns) if function.returns else "None"
    if "contextmanager" in decorators:
        result = result.replace("Iterator", "ContextManager", 1)
    keyword = "async def" if isinstance(function, ast.AsyncFunctionDef) else "def"
    if "property" in decorators:
        signature = f"{function.name}: {result}"
    else:
        signature = f"{keyword} {function.name}({parameters(function)}) -> {result}"
    return Declaration(name=function.name, signature=signature, doc=ast.get_docstring(function) or "", members=[])


def field_doc(following: ast.stmt | None) -> str:
    """The docstring of a field is the statement after it."""
    match following:
        case ast.Expr(value=ast.Constant(value=str(doc))):
            return doc
    return ""


def describe(definition: ast.ClassDef) -> Declaration:
    bases = ", ".join(source(base) for base in definition.bases)
    lines = [f"@{source(decorator)}" for decorator in definition.decorator_list]
    lines.append(f"class {definition.name}({bases})" if bases else f"class {definition.name}")
    members = []
    statements = []

    for node, following in zip(definition.body, [*definition.body[1:], None], strict=True):
        if isinstance(node, Function):
            if node.name == "__init__" and definition.name in CONSTRUCTED:
                lines.append(f"    def __init__({parameters(node)})")
            elif node.name in STATEMENTS:
                statements.append(f"`{STATEMENTS[node.name]}`")
            elif not node.name.startswith("_"):
                members.append(method(node))
        elif isinstance(node, ast.AnnAssign) and not source(node.target).startswith("_"):
            name = source(node.target)
            signature = f"{name}: {source(node.annotation)}"
            doc = field_doc(following)
            # The docstring of a named tuple explains its few fields.
            if bases == "NamedTuple" and not doc:
                lines.append(f"    {signature}")
            else:
                members.append(Declaration(name=name, signature=signature, doc=doc, members=[]))

    doc = ast.get_docstring(definition) or ""
    unmentioned = [statement for statement in statements if statement not in doc]
    if doc and unmentioned:
        doc += f"\n\nIt can be used in {' and '.join(unmentioned)}."
    return Declaration(name=definition.name, signature="\n".join(lines), doc=doc, members=members)


def exported_classes(package: Path) -> list[ast.ClassDef]:
    """The classes that `__init__.py` imports from the package's modules, in the order of those imports."""
    classes = []
    for node in ast.parse((package / "__init__.py").read_bytes()).body:
        if not isinstance(node, ast.ImportFrom):
            continue
        module = ast.parse((package / f"{node.module}.py").read_bytes())
        defined = {item.name: item for item in module.body if isinstance(item, ast.ClassDef)}
        for alias in node.names:
            if alias.name not in defined:
                sys.exit(f"error: {alias.name} is not a class of {node.module}, and the reference can describe only classes")
            classes.append(defined[alias.name])
    return classes


if __name__ == "__main__":
    json.dump([describe(definition) for definition in exported_classes(Path(sys.argv[1]))], sys.stdout)
