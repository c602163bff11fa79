/**
 * Two clients write to a cluster from their own hosts. One loses its access while it is writing, and the
 * other keeps going.
 */
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { NotAsItMustBe, type Stage } from "../../scripts/demo/Scenes.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import type { Hosts } from "./Hosts.ts"

const clientPort = 7070
const program = join(import.meta.dirname, "ClientProcess.ts")

export interface Parts {
  readonly directory: string
  readonly hosts: Hosts
  readonly nodes: ReadonlyArray<string>
  /** Two hosts without a node. The client on the first host loses its access. */
  readonly clients: readonly [string, string]
  readonly secret: string
  readonly say: Stage["say"]
}

/** Runs a `sealog` command and returns its stdout, or fails with its stderr. */
const runCommand = Effect.fnUntraced(function* (...line: ReadonlyArray<string>) {
  const { code, stderr, stdout } = yield* CommandInProcess.run(line)
  if (code !== 0) return yield* new NotAsItMustBe({ message: stderr.trim() })
  return stdout.trim()
})

export const run = Effect.fnUntraced(function* (parts: Parts) {
  const { clients, directory, hosts, nodes, say, secret } = parts
  const at = (name: string) => hosts.places.get(name)!
  const on = (name: string) => ({ wrapper: at(name).wrapper ?? [] })
  const kekFile = join(directory, "clients.kek")
  yield* runCommand("kek", "generate", "--out", kekFile)
  const list = nodes.map((name) => `${name}=${Endpoint.format(at(name).peer)}`).join(",")
  yield* Effect.forEach(
    nodes,
    (nodeName) => {
      const advertised = Endpoint.format({ ...at(nodeName).peer, port: clientPort })
      return NodeProcess.serve({
        directory: join(directory, `clients-${nodeName}`),
        nodeName,
        kekFile,
        listen: `0.0.0.0:${clientPort}`,
        flags: ["--advertise", advertised, "--bootstrap", list, "--bootstrap-secret", secret],
        launch: on(nodeName)
      })
    },
    { concurrency: "unbounded" }
  )
  const operator = ["--endpoint", join(directory, `clients-${nodes[0]}`, "SOCKET")]
  const clientProcesses = yield* Effect.forEach(clients, (name) =>
    Effect.gen(function* () {
      const file = join(directory, `${name}.access`)
      const grant = ["--role", "write", "--prefix", `${name}/`, "--out", file]
      yield* runCommand("access", "add", name, ...grant, ...operator)
      return yield* NodeProcess.start([file, `${name}/`], { ...on(name), program })
    })
  )
  const [first, second] = clientProcesses as [NodeProcess.Running, NodeProcess.Running]
  yield* Effect.forEach(clientProcesses, (client) => client.said(/wrote 20\n/))
  yield* say(`${clients.join(" and ")} write from hosts of their own`)
  yield* runCommand("access", "remove", clients[0], ...operator)
  const { stdout } = yield* first.end
  const { error, written } = JSON.parse(stdout) as { error: string; written: number }
  if (error !== "AccessDenied") {
    return yield* new NotAsItMustBe({ message: `${clients[0]} ended with ${error}` })
  }
  const before = /wrote (\d+)\n$/.exec(yield* second.said(/wrote \d+\n$/))
  yield* second.said(new RegExp(`wrote ${Number(before?.[1]) + 20}\n`))
  const range = ["kv", "range", "--prefix", `${clients[0]}/`, "--limit", "10000", "--json"]
  const { entries } = JSON.parse(yield* runCommand(...range, ...operator)) as {
    readonly entries: ReadonlyArray<unknown>
  }
  if (entries.length !== written) {
    const message = `${clients[0]} has written ${written} keys, and ${entries.length} are there`
    return yield* new NotAsItMustBe({ message })
  }
  yield* say(`${clients[0]} has lost its access after ${written} writes; ${clients[1]} goes on`)
}, Effect.scoped)
