/** The failures that halt the engine. After you fix the cause and restart, the node replays its log. */
import type { ApplyFailure } from "../../domain/apply/Errors.ts"
import type { RecordCorrupted } from "../../domain/bytes/Errors.ts"
import type { LogCorrupted, LogWriteFailure } from "../../domain/log/Errors.ts"
import type { StateWriteFailure } from "../../domain/state/Errors.ts"

export type EngineFailure =
  | ApplyFailure
  | LogCorrupted
  | LogWriteFailure
  | RecordCorrupted
  | StateWriteFailure
