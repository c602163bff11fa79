/** The program with the callers of an etcd cluster that use the npm package `etcd3`. */
import { createRequire } from "node:module"
import * as Effect from "effect/Effect"
import * as Callers from "./Callers.ts"
import * as CallersProcess from "./CallersProcess.ts"

/** The part of the package that is used here. The repository does not depend on the package. */
interface Package {
  readonly Etcd3: new (
    options: object
  ) => {
    readonly kv: Readonly<Record<"put" | "range", (request: object) => Promise<unknown>>>
  }
}

const { Etcd3 }: Package = createRequire(import.meta.url)("etcd3")

await CallersProcess.serve((hosts) =>
  Effect.sync(() => {
    // By default, gRPC would send the calls of all clients in a process over one connection.
    const grpcOptions = { "grpc.use_local_subchannel_pool": 1 }
    const { kv } = new Etcd3({ hosts, grpcOptions })
    return (keyCount) => {
      const get = (serializable: boolean) =>
        Effect.tryPromise(() => kv.range({ key: Callers.anyKey(keyCount), serializable }))
      return {
        put: Callers.putting(
          (key, value) => Effect.tryPromise(() => kv.put({ key, value })),
          keyCount
        ),
        get: get(false),
        stale: get(true)
      }
    }
  })
)
