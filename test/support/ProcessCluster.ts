/** Clusters of real `sealog serve` processes on loopback ports that were free a moment ago. */
import { join } from "node:path"
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import { type Launch, serveArguments } from "../../scripts/processes/NodeProcess.ts"
import { fresh, json, sealog, serve, start, temporaryDirectory } from "./ProcessSealog.ts"

export interface Place {
  readonly nodeName: string
  readonly directory: string
  readonly listen: string
  readonly peer: string
}

/** Reserves directories and ports for the nodes n1, n2, … without starting them. */
export const places = Effect.fnUntraced(function* (count: number) {
  const directory = yield* temporaryDirectory
  const ports = yield* keptPorts(2 * count)
  return Array.from(
    { length: count },
    (_, at): Place => ({
      nodeName: `n${at + 1}`,
      directory: join(directory, `n${at + 1}`),
      listen: `127.0.0.1:${ports[2 * at]}`,
      peer: `127.0.0.1:${ports[2 * at + 1]}`
    })
  )
})

/** Places for nodes, a KEK file, and names for the other files of a test. */
export const setUp = Effect.fnUntraced(function* (count: number) {
  const { kekFile } = yield* fresh
  const directory = yield* temporaryDirectory
  return {
    all: yield* places(count),
    kekFile,
    kek: ["--kek-file", kekFile],
    fileOf: (name: string) => join(directory, name)
  }
})

/** Returns the flags that an operator on the node's machine would use to reach it. */
export const socketOf = ({ directory }: Place) => ["--endpoint", join(directory, "SOCKET")]

export const bootstrapFlags = (all: ReadonlyArray<Place>): ReadonlyArray<string> => [
  "--bootstrap",
  all.map(({ nodeName, peer }) => `${nodeName}=${peer}`).join(",")
]

/** Triples a node's short time limits, unless `launch` sets its own factor. */
const generous = (launch: Launch): Launch => ({
  ...launch,
  environment: { SEALOG_TEST_TIMEOUT_FACTOR: "3", ...launch.environment }
})

/** Starts a node and waits until it serves. The node is killed when the scope closes. */
export const serveAt = (place: Place, flags: ReadonlyArray<string> = [], launch: Launch = {}) =>
  Effect.map(serve({ ...place, flags, launch: generous(launch) }), (node) => ({ ...node, place }))

/** Starts a node without waiting, since it may block or be rejected. It is killed when the scope closes. */
export const startAt = (place: Place, flags: ReadonlyArray<string> = [], launch: Launch = {}) =>
  start(serveArguments({ ...place, flags }), generous(launch))

export const joinFlags = (place: Place, member: Place): ReadonlyArray<string> => [
  ...["--join", member.peer],
  ...["--peer-listen", place.peer]
]

export type ClusterNode = Effect.Success<ReturnType<typeof serveAt>>

/** Starts all nodes concurrently, because no node serves until all of them are up. */
export const bootstrap = (all: ReadonlyArray<Place>, launch: Launch = {}) =>
  Effect.forEach(all, (place) => serveAt(place, bootstrapFlags(all), launch), {
    concurrency: "unbounded"
  })

interface Status {
  readonly role: string
  readonly leader?: number
  readonly memberId: number
  readonly clusterId: string
  readonly appliedIndex: number
}

export const statusOf = Effect.fnUntraced(function* ({ listen }: Place) {
  return json(yield* sealog("status", "--endpoint", listen, "--json")) as Status
})

/** Returns when the cluster has acknowledged the write. */
export const put = Effect.fnUntraced(function* (
  nodes: ReadonlyArray<Place>,
  key: string,
  value: string
) {
  const endpoints = nodes.map(({ listen }) => listen).join(",")
  const put = yield* sealog("kv", "put", key, value, "--endpoint", endpoints)
  assert.strictEqual(put.code, 0, put.stderr)
})

/** Reads a key linearizably through this node. */
export const get = Effect.fnUntraced(function* ({ listen }: Place, key: string) {
  const result = yield* sealog("kv", "get", key, "--endpoint", listen)
  assert.strictEqual(result.code, 0, result.stderr)
  return result.stdout.trim()
})

/** Adds the newcomer as a member, retrying until it has introduced itself to the leader. */
export const addMember = Effect.fnUntraced(function* (
  { listen }: Place,
  newcomer: Place,
  flags: ReadonlyArray<string> = []
) {
  const nameAndAddress = `${newcomer.nodeName}=${newcomer.peer}`
  for (;;) {
    const result = yield* sealog("member", "add", nameAndAddress, ...flags, "--endpoint", listen)
    if (result.code === 0) return
    // A released build still prints the first wording.
    assert.match(result.stderr, /has asked (the leader to join|to join the cluster)/)
  }
})
