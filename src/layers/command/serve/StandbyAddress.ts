/**
 * Tests the client address of a standby, which has no client port yet.
 *
 * Proof: `test/e2e/DatabaseDeployments.test.ts`.
 */
import { createServer } from "node:net"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../../domain/Endpoint.ts"
import * as ErrorCode from "../../../domain/ErrorCode.ts"
import { ListenFailure } from "../../../domain/server/api/Errors.ts"
import * as ListenWait from "../../base/socket/ListenWait.ts"

/**
 * Binds the client address for a moment, so that a mistyped one fails before a takeover needs it. An address
 * in use is only a warning, because the holder may run on this machine and give it up.
 */
export const requireAddress = (listen: Endpoint.Endpoint): Effect.Effect<void, ListenFailure> =>
  Effect.callback<void, ListenFailure>((resume) => {
    const server = createServer((socket) => socket.destroy())
    server.once("error", (error) => {
      const failure = new ListenFailure({ listen: Endpoint.format(listen), cause: error.message })
      resume(
        ErrorCode.of(error) === "EADDRINUSE"
          ? Effect.logWarning(
              `${failure.message}; a takeover fails unless the holder frees this address`
            )
          : Effect.fail(failure)
      )
    })
    server.listen(Endpoint.toBind(listen), () => server.close(() => resume(Effect.void)))
  }).pipe(ListenWait.awaited)
