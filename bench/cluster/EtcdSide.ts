/** The etcd sides of the comparison: three real nodes, with callers in a Go program or in a Node program. */
import { createRequire } from "node:module"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as ScriptCommand from "../../scripts/ScriptCommand.ts"
import { keyCount, valueBytes } from "./Callers.ts"
import * as CallersProcess from "./CallersProcess.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import type { Load, Measured, Side } from "./Side.ts"

/** Returns `undefined` if etcd is not installed. */
export const withGoClient = Effect.map(EtcdCluster.startIfThere, (cluster): Side | undefined => {
  if (cluster === undefined) return undefined
  const { ask, ...processes } = cluster
  const run = (load: Load) => ask<Measured>({ keyCount, valueBytes, ...load })
  return { ...processes, name: "etcd", run }
})

const hasEtcd3 = Effect.isSuccess(Effect.try(() => createRequire(import.meta.url).resolve("etcd3")))

/** Returns `undefined` if etcd or the package `etcd3` is not installed. */
export const withNodeClient = Effect.gen(function* () {
  if (!(yield* hasEtcd3)) {
    yield* ScriptCommand.say("etcd's Node client is missing; run `npm install --no-save etcd3`")
    return undefined
  }
  const cluster = yield* EtcdCluster.startIfThere
  if (cluster === undefined) return undefined
  const { ask, nodePids, syncs } = cluster
  const endpoints = yield* ask<ReadonlyArray<string>>({ operation: "endpoints" })
  const callers = yield* CallersProcess.start(
    join(import.meta.dirname, "Etcd3Callers.ts"),
    endpoints
  )
  const side: Side = { ...callers, name: "etcd with the Node client etcd3", nodePids, syncs }
  return side
})
