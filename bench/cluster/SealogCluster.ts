/** Three real nodes of Sealog, and clients in this process. */
import { join } from "node:path"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"

export const names = ["n1", "n2", "n3"]

/** A `plaintext` cluster seals nothing, but its members talk over TLS too. */
export type Stage = "members over TLS" | "plaintext"

/** Builds the default client that programs use, with this endpoint as its only seed. */
export const clientAt = (endpoint: Endpoint.Endpoint) =>
  Layer.build(SealogClient.layer({ endpoints: [Endpoint.format(endpoint)] }))

export const storeAt = (endpoint: Endpoint.Endpoint) =>
  Effect.map(clientAt(endpoint), (client) => Context.get(client, KvStore))

export const start = Effect.fnUntraced(function* (
  stage: Stage,
  program?: string,
  places?: Cluster.Options["places"]
) {
  const directory = yield* TemporaryDirectory.make("cluster-bench")
  const kekFile = join(directory, "kek")
  yield* NodeProcess.mustRun("kek", "generate", "--out", kekFile)
  const launch = { beginsInPlaintext: stage === "plaintext" }
  const cluster = yield* Cluster.start({ directory, names, kekFile, launch, places, program })
  const leaderName = yield* cluster.leader
  const leader = cluster.endpointOf(leaderName)
  // The admin client gets all endpoints, so that it survives an election.
  const admin = yield* PlainClient.connect(names.map(cluster.endpointOf))
  return {
    ...cluster,
    admin,
    leaderName,
    /** Creates an access file with the role `write`, and returns its path. Its clients use TLS. */
    addWriter: (name: string) => {
      const path = join(directory, `${name}.access`)
      const socket = join(cluster.directoryOf(leaderName), "SOCKET")
      const flags = ["--role", "write", "--out", path, "--endpoint", socket]
      return Effect.as(NodeProcess.mustRun("access", "add", name, ...flags), path)
    },
    /** A client that sends to the leader and never retries. */
    leaderClient: yield* PlainClient.connect(leader),
    /** The store of a default client that is also connected to the leader. */
    store: yield* storeAt(leader)
  }
})
