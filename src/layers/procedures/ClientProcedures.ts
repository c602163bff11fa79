/**
 * The procedures that `sealog/client` offers. This module must not import LMDB, even indirectly, because a
 * client must work without LMDB.
 *
 * Proof: `test/package/Client.test.ts`, and the tests of each procedure in `test/layers/procedures`.
 */

import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { NodeName } from "../../domain/Ids.ts"
import type { ClusterCheck } from "../../domain/server/api/CheckApi.ts"
import type * as KeyValueCsv from "../../domain/store/kv/KeyValueCsv.ts"
import { KvStore } from "../../services/store/KvStore.ts"
import * as OptionArguments from "../base/calls/OptionArguments.ts"
import type { ClientTransport } from "../client/ClientTransport.ts"
import * as RestartFindings from "../client/RestartFindings.ts"
import * as ChangeKek from "./ChangeKek.ts"
import * as CheckCluster from "./CheckCluster.ts"
import * as Compact from "./Compact.ts"
import * as EncryptEverything from "./EncryptEverything.ts"
import * as FingerprintChange from "./FingerprintChange.ts"
import * as GrantAccess from "./GrantAccess.ts"
import * as InputFile from "./InputFile.ts"
import * as KvImport from "./KvImport.ts"
import type { Procedure } from "./Procedure.ts"
import { inProgram } from "./ProcedureClient.ts"
import * as Purge from "./Purge.ts"
import * as ReplaceMember from "./ReplaceMember.ts"
import * as RotateDataKeys from "./RotateDataKeys.ts"

/**
 * Encrypts a running cluster, and then audits every member for plaintext, like
 * `sealog encryption enable --yes`. Encryption cannot be undone, so save a snapshot first. You can interrupt
 * the procedure and run it again.
 *
 * @example
 * ```ts
 * const { isClean } = yield* runProcedure(encryptEverything, (event) => Effect.log(event._tag))
 * ```
 */
export const encryptEverything: Procedure<
  EncryptEverything.Result,
  EncryptEverything.Event,
  EncryptEverything.Failure,
  ClientTransport
> = inProgram(EncryptEverything.makeForProgram)

/**
 * Replaces the KEK that the nodes start with, like `sealog encryption rotate-kek`. First add a slot for the
 * new KEK with `EncryptionAdmin.addSlot`. Then install the new KEK on every node, and only then run this
 * procedure.
 */
export const changeKek = (
  options: ChangeKek.Options
): Procedure<ChangeKek.Result, ChangeKek.Event, ChangeKek.Failure, ClientTransport> =>
  inProgram((client) =>
    FingerprintChange.logging(
      client,
      ChangeKek.make(
        client,
        OptionArguments.ofProcedure("changeKek", options, "name", "kek", "keep")
      )
    )
  )

/**
 * Replaces both data keys, encrypts all data again, and deletes the old keys, like
 * `sealog encryption rotate --yes`. Access files keep working. A run resumes an interrupted rotation, and
 * otherwise begins a new one.
 */
export const rotateDataKeys: Procedure<
  RotateDataKeys.Result,
  RotateDataKeys.Event,
  RotateDataKeys.Failure,
  ClientTransport
> = inProgram(RotateDataKeys.make)

/**
 * Replaces the files of every member to return unused disk space, like `sealog compact`. You can interrupt
 * the procedure and run it again.
 */
export const compact: Procedure<Compact.Result, Compact.Event, Compact.Failure, ClientTransport> =
  inProgram(Compact.make)

/**
 * Removes a dead member, and returns an invitation for its replacement, like `sealog member replace`. Fails
 * with `MemberIsThere` if the member is still running.
 */
export const replaceMember = (
  nodeName: NodeName
): Procedure<ReplaceMember.Result, ReplaceMember.Event, ReplaceMember.Failure, ClientTransport> =>
  inProgram((client) => ReplaceMember.make(client, nodeName))

/**
 * Gives a new client access, and returns its access file, like `sealog access add`. The first grant closes
 * the cluster to every client without an access file, also to this one. So connect through a node's `SOCKET`,
 * or with an administrator's file.
 *
 * If the procedure is interrupted or its outcome is unknown, the client may exist although its file is lost.
 * Call `revokeAccess`, and grant the name again.
 *
 * @example
 * ```ts
 * const { access } = yield* runProcedure(grantAccess({ name: "acme", role: "write", prefix: "acme/" }))
 * ```
 */
export const grantAccess = (
  options: GrantAccess.Options
): Procedure<GrantAccess.Result, never, GrantAccess.Failure, ClientTransport> =>
  inProgram((client) => GrantAccess.make(client, options))

/**
 * Replaces a client's role and prefixes, like `sealog access change`. Its access file stays valid, and so do
 * its connections, sessions and leases. The cluster needs level 13.
 */
export const changeAccess = (
  options: GrantAccess.Options
): Procedure<GrantAccess.Changed, never, GrantAccess.ChangeFailure, ClientTransport> =>
  inProgram((client) => GrantAccess.change(client, options))

/** Ends a client's access at once, also on open connections, like `sealog access remove`. */
export const revokeAccess = (
  name: string
): Procedure<GrantAccess.Revoked, never, GrantAccess.RevokeFailure, ClientTransport> =>
  inProgram((client) => GrantAccess.revoke(client, name))

/** Scans the state of every member and compares the members, like `sealog check`. Check `isClean`. */
export const checkCluster: Procedure<ClusterCheck, never, CheckCluster.Failure, ClientTransport> =
  inProgram(CheckCluster.make)

/**
 * Erases what was deleted or overwritten so far from the files of every member, like `sealog purge`. It needs
 * level 12. After an interruption, pass `resume: true`.
 */
export const purge = (
  options: Purge.Options = {}
): Procedure<Purge.Result, Purge.Event, Purge.Failure, ClientTransport> =>
  inProgram((client) => Stream.onStart(Purge.make(client, options), RestartFindings.log(client)))

/** The input of {@link importKeys}, and its format. */
export interface ImportOptions {
  /**
   * The path of a file, or a stream of bytes. A file is checked in full before the first write. A stream is
   * imported as it arrives. A string is always a path; to import text, pass `Stream.make(Buffer.from(text))`.
   */
  readonly from: InputFile.Source
  /**
   * The format of the input:
   * - `export` (default): the output of `sealog kv export`.
   * - `jsonl`: one `{"key":…,"value":…}` per line.
   * - `csv`: a table with a header row.
   * - `etcd`, `consul`, `vault`: the output of `etcdctl get -w json`, `consul kv export` or
   *   `vault kv get -format=json`. `vault` also takes a flat JSON object of names and values.
   * - `env`: a `.env` file.
   */
  readonly format?: "export" | "jsonl" | "csv" | "etcd" | "consul" | "vault" | "env" | undefined
  /** The columns and the delimiter, for the format `csv`. */
  readonly csv?: KeyValueCsv.Options | undefined
  /** Text to put before each name, for the formats `vault` and `env`. The other formats refuse it. */
  readonly prefix?: string | undefined
}

/**
 * Imports keys and values in batches, like `sealog kv import`. It works on the `KvStore` of a client or of an
 * embedded node. A failed import is not rolled back, but it is safe to run again. It fails if a key has two
 * different values, except in the format `env`.
 *
 * An outage ends the import with `ImportStopped`, which no predicate of `Failure` matches. To tell an outage
 * from bad input, pass its `cause` to `Failure.mayRepeatIdempotent`.
 */
export const importKeys = (
  options: ImportOptions
): Procedure<KvImport.Imported, KvImport.Event, KvImport.Failure, KvStore> =>
  Stream.unwrap(
    Effect.gen(function* () {
      const {
        csv = {},
        format = "export",
        from,
        prefix = ""
      } = OptionArguments.ofProcedure("importKeys", options, "from", "format", "csv", "prefix")
      if (typeof prefix !== "string")
        throw OptionArguments.refusal(
          `\`prefix\` must be a string, not ${OptionArguments.typeOf(prefix)}`
        )
      if (prefix !== "" && !KvImport.takesPrefix(format))
        throw OptionArguments.refusal(
          "`prefix` applies only to the formats vault and env; the other formats hold whole keys"
        )
      if (options.prefix === "" && KvImport.takesPrefix(format))
        throw OptionArguments.refusal(
          "`prefix` is empty, so the import would replace any keys of the file's names. If you mean that, leave `prefix` out"
        )
      const input = yield* Effect.mapError(InputFile.openSource(from), (cause) =>
        KvImport.readFailure(String(from))(cause)
      )
      return KvImport.make(yield* KvStore, input, KvImport.formatOf(format, csv, prefix))
    })
  )
