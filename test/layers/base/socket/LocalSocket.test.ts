/** A socket that only the directory's owner can use, however long its path is. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs"
import * as net from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as LocalSocket from "../../../../src/layers/base/socket/LocalSocket.ts"
import * as Interruptions from "../../../support/Interruptions.ts"

const directory = Effect.acquireRelease(
  Effect.sync(() => mkdtempSync(join(tmpdir(), "sealog-socket-"))),
  (path) => Effect.sync(() => rmSync(path, { recursive: true }))
)

/** A server that sends one word to every client. */
const greeting = (path: string) =>
  Effect.acquireRelease(
    Effect.callback<net.Server>((resume) => {
      const server = net.createServer((socket) => socket.end("welcome"))
      server.listen(path, () => resume(Effect.succeed(server)))
    }),
    (server) => Effect.sync(() => server.close())
  )

const heardFrom = (path: string) =>
  Effect.flatMap(LocalSocket.dialled(path), (socket) =>
    Effect.callback<string>((resume) => {
      socket.on("data", (bytes) => resume(Effect.succeed(String(bytes))))
    })
  )

describe("a node's Unix socket", () => {
  for (const [what, name] of [
    ["a short path", "data"],
    ["a path beyond the length limit of Unix sockets", "d".repeat(150)]
  ] as const) {
    it.effect(
      `replaces a leftover file of the same name, gets mode 0600 and accepts connections at ${what}`,
      () =>
        Effect.gen(function* () {
          const parent = join(yield* directory, name)
          mkdirSync(parent)
          const path = join(parent, LocalSocket.fileName)
          writeFileSync(path, "left behind")
          yield* LocalSocket.listening(path, greeting)
          expect(statSync(path).mode & 0o777).toBe(0o600)
          expect(yield* heardFrom(path)).toBe("welcome")
        })
    )
  }

  it.live("leaves nothing in its directory if it is interrupted", () =>
    Effect.gen(function* () {
      const parent = yield* directory
      const listening = LocalSocket.listening(join(parent, LocalSocket.fileName), greeting)
      yield* Interruptions.atEachOperation(Effect.scoped(listening), ({ step }) =>
        Effect.sync(() => expect(readdirSync(parent), `step ${step}`).toEqual([]))
      )
    })
  )

  it.effect(
    "fails to listen or to connect with an error, not a defect, if its directory does not exist",
    () =>
      Effect.gen(function* () {
        const nowhere = join(yield* directory, "no", "d".repeat(150), LocalSocket.fileName)
        const failure = yield* Effect.flip(LocalSocket.listening(nowhere, greeting))
        expect(failure._tag).toBe("ListenFailure")
        expect(yield* Effect.flip(LocalSocket.dialled(nowhere))).toBeInstanceOf(Error)
      })
  )
})
