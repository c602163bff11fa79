/** House rules about the rooms of `src/layers`, and about the tests that comments name as proof. */
import { posix } from "node:path"
import { importsOf, type Rule } from "./ImportRules.ts"

/**
 * Which room may import which; what lies in `src/layers` itself may be used everywhere. Each names only
 * rooms that stand before it, so there is no circle.
 */
export const rooms: Readonly<Record<string, ReadonlyArray<string>>> = {
  administration: [],
  cutover: [],
  locks: [],
  program: [],
  socket: [],
  storage: [],
  cleanup: ["administration"],
  "effect-cluster": ["locks", "program"],
  requests: ["administration"],
  telemetry: ["socket"],
  wire: ["socket"],
  client: ["locks", "program", "socket", "wire"],
  encryption: ["administration", "telemetry"],
  peer: ["socket", "telemetry"],
  rpc: ["socket", "wire"],
  admission: ["client", "encryption", "peer"],
  engine: ["encryption"],
  front: ["socket", "wire", "rpc"],
  http: ["locks", "socket", "client", "encryption"],
  "database-log": ["storage", "engine"],
  node: [
    "administration",
    "cutover",
    "socket",
    "storage",
    "cleanup",
    "requests",
    "telemetry",
    "encryption",
    "peer",
    "rpc",
    "admission",
    "engine",
    "front",
    "database-log"
  ],
  operations: ["socket", "storage", "encryption", "node"],
  command: [
    "locks",
    "socket",
    "storage",
    "telemetry",
    "wire",
    "client",
    "encryption",
    "rpc",
    "admission",
    "front",
    "http",
    "node",
    "operations"
  ]
}

/** `undefined` outside of `src/layers`, and for what lies there in no room. */
const roomOf = (path: string): string | undefined => /^src\/layers\/([^/]+)\//.exec(path)?.[1]

export const walls: Rule = {
  name: "walls",
  appliesTo: /^src\/layers\//,
  report: (path, text) => {
    const room = roomOf(path)
    const allowed = room === undefined ? [] : rooms[room]
    if (allowed === undefined) return [`src/layers/${room} is no room`]
    return importsOf(text)
      .filter(({ specifier }) => specifier.startsWith("."))
      .map(({ specifier }) => posix.join(posix.dirname(path), specifier))
      .filter((target) => {
        const entered = roomOf(target)
        return entered !== undefined && entered !== room && !allowed.includes(entered)
      })
      .map((target) => `${room ?? "src/layers"} may not import ${target}`)
  }
}

/** A paragraph of a comment, from the word on. */
const proofs = /\bProof:(?:[^\n]|\n\s*(?:\*|\/\/) (?=\S))*/g
const namedTests = /`([\w./-]+\.test\.ts)`/g

/** `paths`: of all files. Some tests are named without their folder. */
export const proofsExist = (paths: ReadonlyArray<string>): Rule => {
  const known = new Set(paths)
  const named = new Set(paths.map((path) => posix.basename(path)))
  return {
    name: "proofs",
    appliesTo: /^(src|test|scripts)\//,
    report: (_path, text) =>
      [...text.matchAll(proofs)]
        .flatMap(([proof]) => [...proof.matchAll(namedTests)].map(([, name]) => name!))
        .filter((name) => !(name.includes("/") ? known : named).has(name))
        .map((name) => `names ${name} as its proof, which is not there`)
  }
}

/** Folders of `src/domain` that reach each other by their imports; empty if there is no circle. */
export function domainCircle(
  files: ReadonlyArray<{ readonly path: string; readonly text: string }>
): ReadonlyArray<string> {
  const folderOf = (path: string) => /^src\/domain\/([^/]+)\//.exec(path)?.[1]
  const left = new Map<string, Set<string>>()
  for (const { path, text } of files) {
    const folder = folderOf(path)
    if (folder === undefined) continue
    const entered = left.get(folder) ?? new Set()
    left.set(folder, entered)
    for (const { specifier } of importsOf(text)) {
      const target = folderOf(posix.join(posix.dirname(path), specifier))
      if (target !== undefined && target !== folder) entered.add(target)
    }
  }
  const isFree = (folder: string) => ![...left.get(folder)!].some((target) => left.has(target))
  for (let free = [...left.keys()].filter(isFree); free.length > 0; ) {
    for (const folder of free) left.delete(folder)
    free = [...left.keys()].filter(isFree)
  }
  return [...left.keys()]
}
