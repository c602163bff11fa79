/** House rules about the folders of `src/layers`, import cycles, and tests that comments name as proof. */
import { posix } from "node:path"
import { importsOf, type Rule } from "./ImportRules.ts"

/**
 * The folders that each folder of `src/layers` may import. A wing's own files, and each of its subfolders,
 * have a row. A row names only folders above it, and the rows of a wing stand together. So there is no cycle
 * between folders, nor between wings.
 */
export const rooms: Readonly<Record<string, ReadonlyArray<string>>> = {
  "base/runtime": [],
  "base/calls": [],
  "base/socket": [],
  "base/wire": ["base/socket"],
  "base/telemetry": [],
  storage: [],
  membership: [],
  "encryption/keys": ["base/telemetry", "membership"],
  "encryption/cutover": [],
  "encryption/cleanup": ["membership"],
  "library/values": [],
  "library/locks": [],
  "library/effect-cluster": ["library/values", "library/locks"],
  client: ["base/socket", "base/wire", "library/values", "library/locks"],
  procedures: ["base/wire", "library/values", "client"],
  "replication/peer": ["base/socket", "base/telemetry"],
  "replication/engine": ["encryption/keys"],
  "replication/integrity": ["base/wire", "encryption/cleanup"],
  "replication/postgres": ["base/telemetry", "storage", "replication/engine"],
  store: ["membership"],
  "store/expiry": ["store"],
  "server/rpc": ["base/socket", "base/wire"],
  "server/forwarding": ["base/socket", "base/wire", "server/rpc"],
  server: ["base/socket", "base/telemetry"],
  "node/joining": ["encryption/keys", "client", "replication/peer"],
  node: [
    "base/socket",
    "base/telemetry",
    "storage",
    "membership",
    "encryption/keys",
    "encryption/cutover",
    "encryption/cleanup",
    "client",
    "procedures",
    "replication/peer",
    "replication/engine",
    "replication/integrity",
    "replication/postgres",
    "store",
    "store/expiry",
    "server/rpc",
    "server/forwarding",
    "node/joining"
  ],
  "node/restore": ["storage", "encryption/keys", "procedures", "node"],
  "node/open": ["base/wire", "encryption/keys", "client", "procedures", "node"],
  http: ["base/socket", "encryption/keys", "library/locks", "client", "procedures"],
  command: [
    "base/socket",
    "base/wire",
    "base/telemetry",
    "storage",
    "encryption/keys",
    "library/values",
    "library/locks",
    "client",
    "procedures",
    "replication/postgres",
    "server/rpc",
    "server/forwarding",
    "server",
    "node/joining",
    "node",
    "node/restore",
    "http"
  ]
}

/** Every folder may import these. */
const openToAll = ["base/runtime", "base/calls"]

interface File {
  readonly path: string
  readonly text: string
}

/** The row of a file in `src/layers`. The subfolders of `command` and `http` have no walls. */
const roomOf = (path: string): string | undefined =>
  /^src\/layers\/(command|http|[^/]+(?:\/[^/]+)?)\//.exec(path)?.[1]

/** The paths of the project's files that a file imports, for types too. */
export const targetsOf = ({ path, text }: File): ReadonlyArray<string> =>
  importsOf(text)
    .filter(({ specifier }) => specifier.startsWith("."))
    .map(({ specifier }) => posix.join(posix.dirname(path), specifier))

export const walls: Rule = {
  name: "layers import only permitted folders",
  appliesTo: /^src\/layers\//,
  report: (path, text) => {
    const room = roomOf(path)
    const allowed = room === undefined ? [] : rooms[room]
    if (allowed === undefined) return [`src/layers/${room} has no row in test/support/RoomRules.ts`]
    return targetsOf({ path, text })
      .filter((target) => {
        const entered = roomOf(target)
        return entered !== undefined && ![room, ...openToAll, ...allowed].includes(entered)
      })
      .map((target) => `${room ?? "src/layers"} may not import ${target}`)
  }
}

/** The permissions of `table` that no file uses, as `importer → imported`. */
export function unusedPermissions(files: ReadonlyArray<File>, table = rooms): Array<string> {
  const used = new Set(
    files.flatMap((file) => targetsOf(file).map((path) => `${roomOf(file.path)} → ${roomOf(path)}`))
  )
  return Object.entries(table)
    .flatMap(([room, allowed]) => allowed.map((target) => `${room} → ${target}`))
    .filter((permission) => !used.has(permission))
}

/** Matches from `Proof:` to the end of its paragraph. */
const proofs = /\bProof:(?:[^\n]|\n\s*(?:\*|\/\/) (?=\S))*/g

/** The tests, contract suites and folders that the comments of a file name as its proof. */
export const proofsIn = (text: string): ReadonlyArray<string> =>
  [...text.matchAll(proofs)].flatMap(([proof]) =>
    [...proof.matchAll(/`([\w./-]+)`/g)].map(([, name]) => name!)
  )

/** The first comment of a file. */
export const headerOf = (text: string): string => /\/\*\*[\s\S]*?\*\//.exec(text)?.[0] ?? ""

/**
 * Whether a module does more than import names, declare types, and give a service its key. The formatter
 * begins each statement in the first column, and indents a class's members by two.
 */
const hasBehaviour = (text: string): boolean =>
  (text.match(/^[a-z].*|^ {2}static .*/gim) ?? []).some(
    (line) =>
      !/^(import [^"]|(export )?(type|interface) |export class \w+ extends Context\.Service<)/.test(
        line
      )
  )

/** `test/Tiers.test.ts` checks that CI runs one of the named tests. */
export const proofsAreNamed: Rule = {
  name: "a module with behaviour names its proof",
  appliesTo: /^src\//,
  report: (_path, text) =>
    hasBehaviour(text) && proofsIn(headerOf(text)).length === 0
      ? ["its first comment names no test after `Proof:`"]
      : []
}

/** `paths` lists all files. A comment may name a test without its folder. */
export const proofsExist = (paths: ReadonlyArray<string>): Rule => {
  const known = new Set(paths)
  const named = new Set(paths.map((path) => posix.basename(path)))
  return {
    name: "proofs",
    appliesTo: /^(src|test|scripts)\//,
    report: (_path, text) =>
      proofsIn(text)
        .filter((name) => name.endsWith(".test.ts"))
        .filter((name) => !(name.includes("/") ? known : named).has(name))
        .map((name) => `names ${name} as its proof, which is not there`)
  }
}

/**
 * Returns the import cycles between groups of files, each as a path that ends where it begins. `groupOf`
 * names the group of a file, or leaves the file out. By default each file is a group of its own.
 */
export function importCycles(
  files: ReadonlyArray<File>,
  groupOf: (path: string) => string | undefined = (path) => path
): Array<string> {
  const edges = new Map<string, Set<string>>()
  for (const file of files) {
    const group = groupOf(file.path)
    if (group === undefined) continue
    const targets = edges.get(group) ?? new Set()
    edges.set(group, targets)
    for (const target of targetsOf(file).map(groupOf)) {
      if (target !== undefined && target !== group) targets.add(target)
    }
  }
  const cycles: Array<string> = []
  const finished = new Set<string>()
  const visit = (group: string, trail: ReadonlyArray<string>): void => {
    if (finished.has(group)) return
    if (trail.includes(group)) {
      cycles.push([...trail.slice(trail.indexOf(group)), group].join(" → "))
      return
    }
    for (const target of edges.get(group) ?? []) visit(target, [...trail, group])
    finished.add(group)
  }
  for (const group of edges.keys()) visit(group, [])
  return cycles
}
