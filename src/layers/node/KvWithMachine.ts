/**
 * Runs a program's own state machine beside the key-value store, on one log and one set of keys (SPEC §7).
 *
 * The machine's requests, queries and results begin with a tag that the key-value store never uses. A node
 * that runs only the store refuses to propose a tagged request, and halts if such a request appears in its
 * log.
 *
 * A key-value write is checked against `machinePrefixes` before it is proposed, but not when it is applied.
 * Members with different prefixes therefore still apply every entry in the same way.
 * Proof: `test/layers/node/KvWithMachine.test.ts`, `test/e2e/EmbeddedCluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { SettingRefused } from "../../domain/SettingRefused.ts"
import * as KvMachine from "../../domain/store/kv/KvMachine.ts"
import { Replica } from "../../services/store/Replica.ts"
import { StateMachine } from "../../services/store/StateMachine.ts"
import * as ByteArguments from "../base/calls/ByteArguments.ts"
import type * as NodeFront from "../server/forwarding/NodeFront.ts"
import type { MachineOptions } from "./EmbeddedNode.ts"
import * as MachineKeys from "./MachineKeys.ts"
import * as MachineKind from "./MachineKind.ts"
import * as Node from "./Node.ts"

/**
 * The first byte of every request for the program's machine. The byte is invalid in UTF-8, so a node that
 * runs only a `SchemaMachine` cannot mistake a tagged request for one of its own.
 */
const tag = Uint8Array.of(0xff)

const tagged = (bytes: Uint8Array): Uint8Array => Buffer.concat([tag, bytes])
const isTagged = (bytes: Uint8Array): boolean => bytes[0] === tag[0]
const contentOf = (bytes: Uint8Array): Uint8Array => bytes.subarray(tag.length)

/** Calls `assemble` to build a node that runs both the program's `StateMachine` and the key-value store. */
export const layer = <A, E, R>(
  options: MachineOptions,
  assemble: (
    kind: MachineKind.MachineKind<never, NodeFront.Store>
  ) => Layer.Layer<A | Replica, E, R>
): Layer.Layer<A | Replica, E | SettingRefused, Exclude<R, StateMachine> | StateMachine> =>
  Layer.unwrap(
    Effect.map(MachineKeys.prefixesOf(options), (prefixes) =>
      // The layer `programReplica` prepends the byte `tag` to each request. It sits on top of the assembled
      // node, so that only the program's calls pass through it. The RPC server must bypass `programReplica`,
      // because a forwarded request is already tagged.
      Layer.provideMerge(programReplica, assemble(kindOf(prefixes))).pipe(
        Layer.provide(bothMachines)
      )
    )
  ).pipe(Node.isolated)

/**
 * Builds the `MachineKind` of this node. `MachineKeys.guard` stops the key-value store from writing under the
 * machine's prefixes. The guard wraps the outermost `KvStore`, so all writes pass through the guard: from the
 * program, from clients and from other members.
 */
const kindOf = (
  prefixes: ReadonlyArray<Buffer>
): MachineKind.MachineKind<never, NodeFront.Store> => ({
  ...MachineKind.kv,
  machine: Layer.empty,
  frontOver: (connection) =>
    Layer.provideMerge(MachineKeys.guard(prefixes), MachineKind.kv.frontOver(connection))
})

const bothMachines = Layer.effect(
  StateMachine,
  Effect.map(StateMachine, (own) =>
    StateMachine.of({
      apply: (request, store) =>
        isTagged(request)
          ? tagged(own.apply(contentOf(request), store))
          : KvMachine.apply(request, store),
      // Refuse untagged requests. This does not block key-value writes, although they are untagged, because
      // `KvStore` never calls `canApply`. An untagged request that reaches this check can only come from a
      // member that runs a different state machine.
      canApply: (request, level) =>
        isTagged(request) && own.canApply?.(contentOf(request), level) !== false,
      read: (query, store) =>
        isTagged(query) ? own.read(contentOf(query), store) : KvMachine.read(query, store)
    })
  )
)

/**
 * Removes the tag from a result. An untagged result means that the caller wrongly reused the sequence number
 * of an earlier key-value write, and got the result of that write.
 */
const resultOf = (result: Uint8Array): Effect.Effect<Uint8Array> =>
  isTagged(result)
    ? Effect.succeed(contentOf(result))
    : Effect.die(
        new Error(
          "the session already used this sequence number for a key-value write; use a new sequence number for each request"
        )
      )

const programReplica = Layer.effect(
  Replica,
  Effect.map(Replica, (replica) =>
    ByteArguments.replica({
      ...replica,
      propose: (request) => Effect.flatMap(replica.propose(tagged(request)), resultOf),
      proposeOnce: (request, write) =>
        Effect.flatMap(replica.proposeOnce(tagged(request), write), resultOf),
      read: (query, options) => replica.read(tagged(query), options)
    })
  )
)
