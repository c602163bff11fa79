/** The RPC contract for watching changes (SPEC §22). Proof: `test/security/WaysIn.test.ts`. */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { Revision } from "../../Ids.ts"
import * as KvErrors from "../../store/kv/Errors.ts"
import { Compacted, HistoryBytesOutOfRange, UpgradeUnfinished } from "../../store/watch/Errors.ts"
import * as ChangeFrame from "./ChangeFrame.ts"
import { idMax } from "./DirectMessage.ts"
import { framed, Span } from "./KvApi.ts"
import { proposeFailures } from "./ProposeFailures.ts"

const KeepFailure = Schema.Union([...proposeFailures, HistoryBytesOutOfRange, UpgradeUnfinished])
const HistoryStatus = Schema.Struct({ since: Revision, bytes: Schema.Int })

export class WatchApi extends RpcGroup.make(
  /**
   * Each response contains the changes since the previous response. A `ChangeSet` can be empty, and then only
   * shows which revision the watch has reached.
   */
  Rpc.make("Watch", {
    payload: {
      span: Span,
      from: Schema.optionalKey(Revision),
      /** If false, the node waits for a `from` beyond the store's next revision, instead of refusing it. */
      isResumed: Schema.optionalKey(Schema.Boolean),
      /** Ends the watch after one page of the history and a mark. */
      isOnePage: Schema.optionalKey(Schema.Boolean),
      /** Asks for a key wait. */
      isKeyWait: Schema.optionalKey(Schema.Boolean),
      /** Asks for the changes as `DirectMessage`s with this id, instead of as responses. */
      directId: Schema.optionalKey(
        Schema.Int.check(Schema.isBetween({ minimum: 0, maximum: idMax }))
      )
    },
    success: framed({ encode: ChangeFrame.encode, decode: ChangeFrame.decode }),
    error: Schema.Union([
      ...proposeFailures,
      Compacted,
      UpgradeUnfinished,
      KvErrors.KeyEmpty,
      KvErrors.KeyTooLarge,
      KvErrors.RevisionOutOfRange,
      KvErrors.ValueCorrupted
    ]),
    stream: true
  }),
  /** Makes the cluster keep a history of changes, if it does not already. */
  Rpc.make("WatchKeep", {
    payload: { isRenewed: Schema.Boolean },
    success: HistoryStatus,
    error: KeepFailure
  }),
  /** Sets the size limit of the history. */
  Rpc.make("WatchLimit", {
    payload: { bytes: Schema.Number },
    success: HistoryStatus,
    error: KeepFailure
  })
) {}
