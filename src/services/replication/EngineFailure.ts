/** The failures that halt the engine. After you fix the cause and restart, the node replays its log. */

import type { RecordCorrupted } from "../../domain/base/bytes/Errors.ts"
import type { ApplyFailure } from "../../domain/replication/apply/Errors.ts"
import type { LogCorrupted, LogWriteFailure } from "../../domain/replication/log/Errors.ts"
import type { StateWriteFailure } from "../../domain/storage/Errors.ts"

/**
 * The errors that halt a node. `Replica.stopped` fails with one of them. After you fix the cause and restart
 * the node, it replays its log.
 */
export type EngineFailure =
  | ApplyFailure
  | LogCorrupted
  | LogWriteFailure
  | RecordCorrupted
  | StateWriteFailure
