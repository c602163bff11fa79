/**
 * Starts a member inside a program that does not use Effect, and returns the promise client for it.
 *
 * Proof: `test/layers/node/open/Open.test.ts`, `test/package/Package.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { NodeName } from "../../../domain/Ids.ts"
import { NodeStopped } from "../../../domain/replication/engine/Errors.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { Leases } from "../../../services/store/Leases.ts"
import { Replica } from "../../../services/store/Replica.ts"
import * as ClientServices from "../../client/ClientServices.ts"
import * as ClientTransport from "../../client/ClientTransport.ts"
import * as PromiseClient from "../../client/PromiseClient.ts"
import { Halt, PromiseHalt } from "../../client/PromiseHalt.ts"
import { ClientOptionsInvalid } from "../../client/SealogClient.ts"
import * as KekProviderCommand from "../../encryption/keys/KekProviderCommand.ts"
import * as KekProviderFile from "../../encryption/keys/KekProviderFile.ts"
import * as KekProviderNone from "../../encryption/keys/KekProviderNone.ts"
import * as Member from "../Member.ts"
import { MemoryCluster } from "../MemoryCluster.ts"
import * as NodeConfigLive from "../NodeConfigLive.ts"
import * as Sealog from "../Sealog.ts"
import { PlaintextOption } from "../StartEncryption.ts"
import * as Jobs from "./Jobs.ts"
import { check, type OpenOptions } from "./Options.ts"
import * as Transport from "./Transport.ts"

/** The store that {@link open} returns: the client of `connect`, and two procedures on its own node. */
export interface OpenStore extends PromiseClient.ConnectedClient, Jobs.Jobs {}

/**
 * Starts a node in this process, and returns the same client as `connect`. With a KEK, the directory is
 * encrypted before the store serves. The `sealog` command reaches the node through `SOCKET` in the directory.
 *
 * Rejects with `OptionInvalid` if an option is missing, with `KekMismatch` for a wrong KEK, and with
 * `DataDirectoryLocked` if the directory is in use. If the node halts later, calls reject with `NodeStopped`.
 *
 * @example
 * ```ts
 * await using store = await open({ directory: "data", kekFile: "/etc/app/kek" })
 * await store.put("greeting", "hello")
 * ```
 */
export async function open(options: OpenOptions): Promise<OpenStore> {
  // A program without type checking may pass no object, and then learns which option is missing.
  const given = typeof options === "object" ? { ...options } : {}
  const services = Effect.gen(function* () {
    yield* check(given)
    const deadlineMillis = ClientTransport.deadlineMillisOf(given.deadline)
    if (deadlineMillis === undefined) return yield* new ClientOptionsInvalid({ reason: "deadline" })
    return client.pipe(
      Layer.provideMerge(Transport.layer(deadlineMillis)),
      Layer.provideMerge(halted),
      Layer.provideMerge(memberOf(given)),
      Layer.provide(kekOf(given))
    )
  })
  return PromiseClient.make(Layer.unwrap(services), given.lockTtl, Jobs.make)
}

/** This client cannot outlive the node, so its locks end like those that are taken on the node itself. */
const client = Layer.unwrap(
  Leases.useSync(({ ownIdPrefix }) =>
    Layer.provideMerge(
      Layer.effect(
        Leases,
        Leases.useSync((leases) => ({ ...leases, ownIdPrefix }))
      ),
      ClientServices.layer
    )
  )
)

function memberOf({ directory, nodeName: name, plaintext }: OpenOptions) {
  // The member checks the name.
  const nodeName = (name ?? "n1") as NodeName
  const options = { nodeName, settings: NodeConfigLive.alone }
  if (!directory)
    return Member.layerKvMemory({ ...options, cluster: new MemoryCluster([nodeName]) })
  return Layer.provide(
    Member.layerKv({ ...options, directory, beginSealed: plaintext !== true }),
    Layer.succeed(PlaintextOption, { name: "plaintext", value: true })
  )
}

function kekOf({ kekCommand: command, kekFile: path }: OpenOptions): Layer.Layer<KekProvider> {
  if (path) return KekProviderFile.layer({ path })
  if (command) return KekProviderCommand.layer({ command })
  // Errors name the source, and `open` has no flag.
  const named = KekProvider.useSync((none) => ({ ...none, source: "the option kekFile" }))
  return Layer.provide(Layer.effect(KekProvider, named), KekProviderNone.layer)
}

/** A node's layer is built even if the replay of its log has halted it. Such a store must not open. */
const halted = Layer.effect(
  PromiseHalt,
  Effect.gen(function* () {
    const { read } = yield* NodeStatus
    if (read().halted !== undefined) return yield* Sealog.halted
    const { stopped } = yield* Replica
    const halt = new Halt()
    const endCalls = Effect.sync(() => {
      const reason = read().halted?.reason
      if (reason !== undefined) halt.end(new NodeStopped({ reason }))
    })
    yield* Effect.forkScoped(Effect.andThen(Effect.exit(stopped), endCalls))
    return halt
  })
)
