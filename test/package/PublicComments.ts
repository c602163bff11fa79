/**
 * Finds the public declarations that have no JSDoc. It uses the project's compiler, and no network.
 *
 * A declaration is public if it is one of these:
 * - an export of an entry point, or of a namespace in an entry point;
 * - an interface or type alias that such an export names, such as its options, or a class that it extends;
 * - a member of either: of a service, class, interface, constant object, struct schema or inline parameter.
 *
 * The fields of errors and of union variants need no comment: the error or the union explains them.
 * Proof: `PublicComments.test.ts`.
 */
import { join, relative } from "node:path"
import * as Ast from "typescript/unstable/ast"
import {
  API,
  type Checker,
  type Symbol as CompilerSymbol,
  SymbolFlags
} from "typescript/unstable/sync"

export interface Declaration {
  /** For example `src/services/store/KvStore.ts: KvStore.put`. */
  readonly name: string
  /** The text of the JSDoc on one line, or "" if there is none. */
  readonly comment: string
}

const root = join(import.meta.dirname, "..", "..")

/** `replaced` maps paths in the checkout to the text that the compiler reads instead of the file. */
export function read(replaced: Readonly<Record<string, string>> = {}): ReadonlyArray<Declaration> {
  const api = new API({ cwd: root, fs: { readFile: (path) => replaced[relative(root, path)] } })
  try {
    const snapshot = api.updateSnapshot({ openProjects: [join(root, "tsconfig.build.json")] })
    const { checker, program, rootFiles } = snapshot.getProjects()[0]!
    const entries = rootFiles.map((path) => program.getSourceFile(path)!)
    const exported = new Set(
      entries.flatMap((entry) => exportsOf(checker, checker.getSymbolAtLocation(entry)!))
    )
    const named = [...exported].flatMap(nodesOf).flatMap((node) => typesIn(checker, node))
    return [...new Set([...exported, ...named])].flatMap(declarationsOf)
  } finally {
    api.close()
  }
}

export const targetOf = (checker: Checker, symbol: CompilerSymbol): CompilerSymbol =>
  symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol

/** A namespace stays an alias, because its comment is on the `export * as` statement. */
const exportsOf = (checker: Checker, module: CompilerSymbol): ReadonlyArray<CompilerSymbol> =>
  checker.getExportsOfModule(module).flatMap((symbol) => {
    const target = targetOf(checker, symbol)
    return target.flags & SymbolFlags.ValueModule
      ? [symbol, ...exportsOf(checker, target)]
      : [target]
  })

/** The types of the Raft core appear in some signatures, but only a node handles them. */
const isOwn = (path: string): boolean =>
  /^src\/(?!domain\/replication\/raft\/)/.test(relative(root, path))

const nodesOf = (symbol: CompilerSymbol): ReadonlyArray<Ast.Node> =>
  symbol.declarations
    .map((handle) => handle.resolve()!)
    .filter((node) => isOwn(node.getSourceFile().fileName))

const nameOf = (node: Ast.Node): string | undefined =>
  (node as { readonly name?: Ast.Node }).name?.getText()

const isPrivate = (node: Ast.Node): boolean =>
  Ast.isClassDeclaration(node.parent) && /^(private |(readonly )?#)/.test(node.getText())

/** Returns the node and its descendants, without function bodies and private members. */
function signatureOf(node: Ast.Node): ReadonlyArray<Ast.Node> {
  const isBody =
    Ast.isBlock(node) || (Ast.isArrowFunction(node.parent) && node.parent.body === node)
  if (isBody || isPrivate(node)) return []
  const nodes = [node]
  node.forEachChild((child) => void nodes.push(...signatureOf(child)))
  return nodes
}

const typesIn = (checker: Checker, declaration: Ast.Node): ReadonlyArray<CompilerSymbol> =>
  signatureOf(declaration).flatMap((node) => {
    const named = (name: Ast.Node, kinds: SymbolFlags) => {
      const symbol = checker.getSymbolAtLocation(name)
      const target = symbol && targetOf(checker, symbol)
      return target && target.flags & kinds ? [target] : []
    }
    const types = SymbolFlags.Interface | SymbolFlags.TypeAlias
    if (Ast.isTypeReferenceNode(node)) return named(node.typeName, types)
    const isBase = Ast.isExpressionWithTypeArguments(node)
    return isBase ? named(node.expression, types | SymbolFlags.Class) : []
  })

/** Whether the members of this node need comments. */
function hasMembers(node: Ast.Node): boolean {
  if (Ast.isClassDeclaration(node) || Ast.isInterfaceDeclaration(node)) return true
  if (!Ast.isTypeLiteralNode(node) && !Ast.isObjectLiteralExpression(node)) return false
  const owner = Ast.isIntersectionTypeNode(node.parent) ? node.parent.parent : node.parent
  if (Ast.isCallExpression(owner)) {
    const callee = owner.expression.getText()
    const isStruct = callee === "Schema.Struct" && Ast.isVariableDeclaration(owner.parent)
    return isStruct || callee === "Context.Service"
  }
  if (Ast.isObjectLiteralExpression(node)) return Ast.isAsExpression(owner)
  return Ast.isTypeAliasDeclaration(owner) || Ast.isParameterDeclaration(owner)
}

const isMember = (node: Ast.Node): boolean =>
  hasMembers(node.parent) &&
  !Ast.isTypeParameterDeclaration(node) &&
  !Ast.isSetAccessorDeclaration(node) &&
  ![undefined, "_tag", "message"].includes(nameOf(node))

/** A schema and the type of the same name share one comment, which an editor shows for both. */
function declarationsOf(symbol: CompilerSymbol): ReadonlyArray<Declaration> {
  const nodes = nodesOf(symbol)
  if (nodes.length === 0) return []
  const name = `${relative(root, nodes[0]!.getSourceFile().fileName)}: ${symbol.name}`
  const members = nodes
    .flatMap((node) => signatureOf(node).slice(1))
    .filter(isMember)
    .map((member) => ({ name: `${name}.${nameOf(member)}`, comment: commentOf(member) }))
  return [{ name, comment: nodes.map(commentOf).join(" ").trim() }, ...members]
}

function commentOf(node: Ast.Node): string {
  if (Ast.isVariableDeclaration(node)) return commentOf(node.parent.parent)
  if (Ast.isNamespaceExport(node)) return commentOf(node.parent)
  const comment = node.jsDoc?.at(-1)
  if (comment === undefined) return ""
  const { text } = node.getSourceFile()
  const start = text.indexOf("/**", comment.pos)
  // The compiler attaches the header of a file without imports to the file's first declaration.
  if (start === 0) return ""
  return text
    .slice(start + 3, comment.end - 2)
    .replaceAll(/\s*\n\s*\*?\s*/g, " ")
    .trim()
}
