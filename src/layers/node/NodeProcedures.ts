/**
 * The procedures that a program runs on the node that it embeds. They are the command line's procedures, and
 * reach the node's RPC handlers without a port. On a `Member`, they act on the whole cluster.
 *
 * Proof: `test/layers/node/NodeProcedures.test.ts`, `test/package/Package.test.ts`.
 */

import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { KeyEncryptionKey } from "../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../domain/encryption/Errors.ts"
import { KeyId } from "../../domain/Ids.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import type { ClusterCheck } from "../../domain/server/api/CheckApi.ts"
import type { DekRotated, RotateRequest } from "../../services/encryption/EncryptionAdmin.ts"
import * as AdminArguments from "../base/calls/AdminArguments.ts"
import * as OptionArguments from "../base/calls/OptionArguments.ts"
import type * as Calls from "../client/Calls.ts"
import * as RestartFindings from "../client/RestartFindings.ts"
import * as ChangeKek from "../procedures/ChangeKek.ts"
import * as CheckCluster from "../procedures/CheckCluster.ts"
import * as Compact from "../procedures/Compact.ts"
import * as EncryptEverything from "../procedures/EncryptEverything.ts"
import * as FingerprintChange from "../procedures/FingerprintChange.ts"
import * as GrantAccess from "../procedures/GrantAccess.ts"
import * as OwnProcedure from "../procedures/OwnProcedure.ts"
import * as Procedure from "../procedures/Procedure.ts"
import { type Client, untilLevel } from "../procedures/ProcedureClient.ts"
import * as Purge from "../procedures/Purge.ts"
import * as RetireDek from "../procedures/RetireDek.ts"
import * as RotateDataKeys from "../procedures/RotateDataKeys.ts"
import * as SnapshotSave from "../procedures/SnapshotSave.ts"
import { OwnNode } from "./OwnNode.ts"

/** What a procedure needs before its first step. */
interface Needs {
  readonly kek?: boolean
  readonly level?: number
}

const ensure = Effect.fnUntraced(function* (client: Client, { kek = false, level }: Needs) {
  if (kek && !(yield* client.call("EncryptionStatus")).hasKek) {
    const { nodeName } = yield* client.call("AdminStatus")
    return yield* new KekUnavailable({
      source: "its options",
      reason: "notConfigured",
      nodeName
    })
  }
  if (level !== undefined) yield* untilLevel(client, level)
  return client
})

/** The errors that every procedure can have before its first step. */
export type StartFailure = OwnProcedure.Failure | Effect.Error<ReturnType<typeof ensure>>

const onOwnNode = <A, E>(
  procedure: (client: Client) => Stream.Stream<A, E>,
  needs: Needs = {}
): Stream.Stream<A, E | StartFailure, OwnNode> =>
  Stream.unwrap(
    OwnNode.useSync((node) =>
      OwnProcedure.on(node, (client) => Stream.unwrap(Effect.map(ensure(client, needs), procedure)))
    )
  )

/**
 * Encrypts the log, the values and the names of keys while the node serves, and then audits every member,
 * like `sealog encryption enable --yes`. Check `isClean` in the result. Encryption cannot be undone. You can
 * interrupt the procedure and run it again, also at every start of every member. Once the data is encrypted,
 * a member that is down only makes `isClean` false, and `auditReasons(result.audit)` names that member.
 *
 * @example
 * ```ts
 * const { isClean } = yield* runProcedure(NodeProcedures.encryptEverything())
 * ```
 */
export const encryptEverything = (
  options: Readonly<Record<string, never>> = {}
): Procedure.Procedure<
  EncryptEverything.Result,
  EncryptEverything.Event,
  EncryptEverything.Failure | StartFailure,
  OwnNode
> =>
  Stream.suspend(() => {
    OptionArguments.ofProcedure("encryptEverything", options)
    return onOwnNode(EncryptEverything.makeForProgram, { kek: true })
  })

/**
 * Replaces the KEK that the nodes start with, like `sealog encryption rotate-kek`. When you receive the step
 * `removeSlots`, make every member's `KekProvider` return the new KEK. The procedure waits for your handler.
 * If a member cannot load the new KEK, the procedure fails with `SlotNeeded`, and the old KEK keeps working.
 *
 * Keep a copy of the old KEK, which older backups need. If several logs share the provider, add the new slot
 * to all of them before you switch it.
 */
export const changeKek = (
  options: ChangeKek.Options
): Procedure.Procedure<
  ChangeKek.Result,
  ChangeKek.Event,
  ChangeKek.Failure | StartFailure,
  OwnNode
> =>
  Stream.suspend(() => {
    const { kek } = OptionArguments.ofProcedure("changeKek", options, "name", "kek", "keep")
    if (!(kek instanceof KeyEncryptionKey))
      throw OptionArguments.refusal("`kek` must be a KeyEncryptionKey")
    return onOwnNode(
      (client) => FingerprintChange.logging(client, ChangeKek.make(client, options)),
      { kek: true }
    )
  })

/**
 * Replaces the files of every member to return unused disk space, like `sealog compact`. You can interrupt
 * the procedure and run it again.
 */
export const compact = (): Procedure.Procedure<
  Compact.Result,
  Compact.Event,
  Compact.Failure | StartFailure,
  OwnNode
> => onOwnNode(Compact.make)

/** Erases what was deleted or overwritten so far from the files of every member, like `sealog purge`. */
export const purge = (
  options: Purge.Options = {}
): Procedure.Procedure<Purge.Result, Purge.Event, Purge.Failure | StartFailure, OwnNode> =>
  onOwnNode(
    (client) => Stream.unwrap(Effect.as(RestartFindings.log(client), Purge.make(client, options))),
    { level: Level.purge }
  )

/**
 * Replaces both data keys, encrypts all data again, and deletes the old keys, like
 * `sealog encryption rotate --yes`. Access files keep working. A run resumes an interrupted rotation, and
 * otherwise begins a new one.
 */
export const rotateDataKeys = (): Procedure.Procedure<
  RotateDataKeys.Result,
  RotateDataKeys.Event,
  RotateDataKeys.Failure | StartFailure,
  OwnNode
> => onOwnNode(RotateDataKeys.make)

/** The errors of `rotateDek`. */
export type RotateFailure = Calls.Failure<"RotateDek"> | StartFailure

/** Activates a new data key, like `sealog encryption rotate-dek`. The old key is kept to read older data. */
export const rotateDek = (
  request: RotateRequest
): Procedure.Procedure<DekRotated, never, RotateFailure, OwnNode> =>
  onOwnNode((client) => withoutSteps(client.call("RotateDek", AdminArguments.rotationOf(request))))

/** The errors of `retireDek`. */
export type RetireFailure = Effect.Error<ReturnType<typeof RetireDek.run>> | StartFailure

/**
 * Deletes a data key that is no longer active, like `sealog encryption retire-dek`. If stored data still
 * needs the key, the procedure first runs a rewrite or a scrub.
 */
export const retireDek = (
  options: RetireDek.Options
): Procedure.Procedure<void, RetireDek.Event, RetireFailure, OwnNode> =>
  Stream.suspend(() => {
    const { keyId } = OptionArguments.ofProcedure("retireDek", options, "keyId", "locksOutClients")
    if (!Schema.is(KeyId)(keyId))
      throw OptionArguments.refusal("`keyId` must be the id of a data key")
    return onOwnNode(
      (client) =>
        FingerprintChange.logging(
          client,
          Procedure.make((report: Procedure.Report<RetireDek.Event>) =>
            Effect.andThen(RestartFindings.log(client), RetireDek.run(client, options, report))
          )
        ),
      { kek: true, level: Level.rewrite }
    )
  })

/** Scans the state of every member and compares the members, like `sealog check`. Check `isClean`. */
export const checkCluster = (): Procedure.Procedure<
  ClusterCheck,
  never,
  CheckCluster.Failure | StartFailure,
  OwnNode
> => onOwnNode(CheckCluster.make)

/**
 * Gives a new client access, and returns its access file, like `sealog access add`. The first grant closes
 * the cluster to every client without an access file, but not to this program. A member must have the
 * option `listen`.
 *
 * If the procedure is interrupted or its outcome is unknown, the client may exist although its file is lost.
 * Call `revokeAccess`, and grant the name again.
 *
 * @example
 * ```ts
 * const grant = NodeProcedures.grantAccess({ name: "acme", role: "write", prefix: "acme/" })
 * const { access } = yield* runProcedure(grant)
 * ```
 */
export const grantAccess = (
  options: GrantAccess.Options
): Procedure.Procedure<GrantAccess.Result, never, GrantAccess.Failure | StartFailure, OwnNode> =>
  onOwnNode((client) => GrantAccess.make(client, options))

/**
 * Replaces a client's role and prefixes, like `sealog access change`. Its access file stays valid, and so do
 * its connections, sessions and leases. The cluster needs level 13.
 */
export const changeAccess = (
  options: GrantAccess.Options
): Procedure.Procedure<
  GrantAccess.Changed,
  never,
  GrantAccess.ChangeFailure | StartFailure,
  OwnNode
> => onOwnNode((client) => GrantAccess.change(client, options))

/** Ends a client's access at once, also on open connections, like `sealog access remove`. */
export const revokeAccess = (
  name: string
): Procedure.Procedure<
  GrantAccess.Revoked,
  never,
  GrantAccess.RevokeFailure | StartFailure,
  OwnNode
> => onOwnNode((client) => GrantAccess.revoke(client, name))

/** The errors of `saveSnapshot`. */
export type SaveFailure = Effect.Error<ReturnType<typeof SnapshotSave.toFile>> | StartFailure

/** Saves a backup for `restoreSnapshot`, like `sealog snapshot save`. A failure leaves no file. */
export const saveSnapshot = (options: {
  /** The path of the new file. An existing file is never overwritten. */
  readonly to: string
}): Procedure.Procedure<SnapshotSave.Saved, never, SaveFailure, OwnNode> =>
  onOwnNode((client) => {
    const { to } = OptionArguments.ofProcedure("saveSnapshot", options, "to")
    if (typeof to !== "string") throw OptionArguments.refusal("`to` must be the path of a new file")
    const save = Effect.provide(SnapshotSave.toFile(client, to), NodeFileSystem.layer)
    return withoutSteps(Effect.tap(save, RestartFindings.log(client)))
  })

const withoutSteps = <A, E>(work: Effect.Effect<A, E>): Procedure.Procedure<A, never, E> =>
  Procedure.make<A, never, E, never>(() => work)
