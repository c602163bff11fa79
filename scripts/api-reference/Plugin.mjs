/**
 * Adapts TypeDoc to Sealog's sources, so that the sources need no tags for TypeDoc.
 *
 * - An entry point is named as programs import it. A namespace shows the comment of its `export * as`.
 * - A service class lists the members of its service. Services and errors have groups of their own.
 * - A type that an export names gets a page, even if no entry point exports that type.
 * - A type that is derived from a schema or a function shows its fields or its variants.
 */
import {
  Comment,
  CommentTag,
  Converter,
  MinimalSourceFile,
  ReflectionKind,
  TypeScript,
  UnionType
} from "typedoc"

export function load({ converter }) {
  converter.on(Converter.EVENT_CREATE_DECLARATION, (context, reflection) => {
    if (reflection.kindOf(ReflectionKind.Module)) describeEntryPoint(context, reflection)
    else if (reflection.parent.kindOf(ReflectionKind.Module)) useOwnComment(context, reflection)
    if (reflection.kindOf(ReflectionKind.Class)) describeClass(context, reflection)
  })
  converter.on(Converter.EVENT_RESOLVE_BEGIN, (context) => {
    context.setActiveProgram(context.programs[0])
    const all = (kind) => context.project.getReflectionsByKind(kind)
    addNamedTypes(context)
    for (const namespace of all(ReflectionKind.Namespace)) describeNamespace(context, namespace)
    for (const type of all(ReflectionKind.TypeAlias)) mergeWithSchema(type)
    for (const type of all(ReflectionKind.TypeAlias)) expandDerived(within(context, type))
    for (const reflection of all(ReflectionKind.Class)) hideEffectInternals(reflection)
    for (const property of all(ReflectionKind.Property)) property.defaultValue = undefined
    for (const parameter of all(ReflectionKind.Parameter)) {
      if (parameter.name === "__namedParameters") parameter.name = "options"
    }
  })
}

const otherTypes = "Other types"

const fileOf = (context, module) => context.getSymbolFromReflection(module).valueDeclaration

/** A context can move only to a child of its scope. */
const within = (context, reflection) =>
  reflection.isProject() ? context : within(context, reflection.parent).withScope(reflection)

function commentOf(context, text) {
  const file = new MinimalSourceFile(text, "comment")
  return new Comment(context.converter.parseRawComment(file, context.project.files).content)
}

/** Uses the header of the file, without its list of tests. */
function describeEntryPoint(context, module) {
  module.name = module.name === "index" ? "sealog" : `sealog/${module.name}`
  const [, header] = /^\/\*\*(.*?)[\s*]+(?:Proof:|\*\/)/s.exec(fileOf(context, module).text)
  module.comment = commentOf(context, header.replace(/^ \* ?/gm, ""))
}

/** TypeDoc falls back on the comment of the `export { … }` statement, which an editor does not show. */
function useOwnComment(context, reflection) {
  if (reflection.kindOf([ReflectionKind.Reference, ReflectionKind.Namespace])) return
  const symbol = context.getSymbolFromReflection(reflection)
  reflection.comment = context.getComment(symbol, reflection.kind)
}

function describeNamespace(context, namespace) {
  const statement = fileOf(context, namespace.parent).statements.find(
    ({ exportClause }) => exportClause?.name?.text === namespace.name
  )
  const text = TypeScript.getTextOfJSDocComment(statement.jsDoc?.at(-1).comment)
  namespace.comment = text && commentOf(context, text)
}

function describeClass(context, reflection) {
  const { checker } = context
  const instance = checker.getDeclaredTypeOfSymbol(context.getSymbolFromReflection(reflection))
  const service = instance.getProperty("Service")
  const group = service ? "Services" : instance.getProperty("stack") && "Errors"
  if (group === undefined) return
  reflection.comment?.blockTags.push(new CommentTag("@group", [{ kind: "text", text: group }]))
  if (service === undefined) return
  // TypeDoc expects each member of a class to be a member of its instances, so convert them as a plain type.
  reflection.kind = ReflectionKind.TypeLiteral
  addMembers(context.withScope(reflection), checker.getTypeOfSymbol(service))
  reflection.kind = ReflectionKind.Class
}

function addMembers(context, type) {
  // Show each type as it is written, so that a name such as `KvWriteFailure` is not expanded.
  context.convertingTypeNode = true
  for (const member of type.getProperties()) context.converter.convertSymbol(context, member)
}

/** Services and errors extend a class that Effect generates. Its type and common members explain nothing. */
function hideEffectInternals(reflection) {
  if (reflection.comment?.getTag("@group") === undefined) return
  reflection.extendedTypes = undefined
  for (const child of [...(reflection.children ?? [])]) {
    child.inheritedFrom = undefined
    child.overwrites = undefined
    const isCommon = child.kindOf(ReflectionKind.Constructor) || child.name === "message"
    if (isCommon) reflection.project.removeReflection(child)
  }
}

/** A type shares the comment of the schema of the same name. A schema that is not exported is removed. */
function mergeWithSchema(type) {
  const [schema, other] = type.parent.children.filter(({ name }) => name === type.name)
  const symbolOf = (reflection) => type.project.getSymbolIdFromReflection(reflection).getStableKey()
  if (other !== type || symbolOf(schema) !== symbolOf(type)) return
  type.comment ??= schema.comment?.clone()
  const isExported = schema.kindOf(ReflectionKind.Variable) && type.parent.name !== otherTypes
  if (!isExported) type.project.removeReflection(schema)
}

/** `typeof Halt.Type` or `Effect.Error<ReturnType<typeof restore>>` names code that the reader cannot see. */
function expandDerived(context) {
  const { checker, converter, scope } = context
  const symbol = context.getSymbolFromReflection(scope)
  const written = symbol.declarations.find(TypeScript.isTypeAliasDeclaration).type.getText()
  if (!/\btypeof\b|\["/.test(written)) return
  const type = checker.getDeclaredTypeOfSymbol(symbol)
  if (type.isUnion()) {
    scope.type = new UnionType(type.types.map((variant) => converter.convertType(context, variant)))
  } else if (type.flags & TypeScript.TypeFlags.Object) {
    scope.type = undefined
    scope.kind = ReflectionKind.TypeLiteral
    addMembers(context, type)
    scope.kind = ReflectionKind.Interface
  }
}

function addNamedTypes(context) {
  const exported = context.project
    .getReflectionsByKind(ReflectionKind.SomeExport & ~ReflectionKind.SomeModule)
    .flatMap((reflection) => context.getSymbolFromReflection(reflection)?.declarations ?? [])
  const kind = ReflectionKind.Module
  const module = context.createDeclarationReflection(kind, undefined, undefined, otherTypes)
  module.comment = commentOf(context, "Types that appear in the API, but that you cannot import.")
  for (const symbol of new Set(exported.flatMap((node) => typesIn(context, node)))) {
    if (context.getReflectionFromSymbol(symbol) !== undefined) continue
    context.converter.convertSymbol(context.withScope(module), symbol)
  }
}

/** Returns the interfaces and type aliases that the node names, except in bodies and private members. */
function typesIn(context, node) {
  const { Interface, TypeAlias } = TypeScript.SymbolFlags
  const isPrivate = TypeScript.getCombinedModifierFlags(node) & TypeScript.ModifierFlags.Private
  const isBody = TypeScript.isBlock(node) || node.parent?.body === node
  if (isBody || isPrivate || TypeScript.isJSDoc(node)) return []
  const types = node.getChildren().flatMap((child) => typesIn(context, child))
  if (!TypeScript.isTypeReferenceNode(node) || TypeScript.isConstTypeReference(node)) return types
  const symbol = context.resolveAliasedSymbol(context.expectSymbolAtLocation(node.typeName))
  // The types of the Raft core appear in some signatures, but only a node handles them.
  const isRaft = symbol.declarations[0]
    .getSourceFile()
    .fileName.includes("/domain/replication/raft/")
  return symbol.flags & (Interface | TypeAlias) && !isRaft ? [symbol, ...types] : types
}
