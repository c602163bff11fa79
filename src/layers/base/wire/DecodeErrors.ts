/**
 * Keeps Effect's RPC protocols from logging an error for each chunk that they cannot decode. Anyone who
 * reaches a node's port could otherwise flood its log. The client still gets the failure.
 *
 * Proof: `test/layers/server/rpc/DecodeErrors.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"

const isDecodeError = (message: unknown): boolean =>
  Array.isArray(message) && message[0] === "Error decoding RPC message"

const filtered = (logger: Logger.Logger<unknown, unknown>): Logger.Logger<unknown, unknown> =>
  Logger.make((line) => (isDecodeError(line.message) ? undefined : logger.log(line)))

/** A higher log level would not do, because the handlers of requests inherit the connection's level. */
export const unlogged = <A, E, R>(connection: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.updateService(
    connection,
    Logger.CurrentLoggers,
    (loggers) => new Set([...loggers].map(filtered))
  )
