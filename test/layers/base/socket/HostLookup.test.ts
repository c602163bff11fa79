/** Attempts share one lookup for each name, and only a connection with a pin uses an old answer. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import * as HostLookup from "../../../../src/layers/base/socket/HostLookup.ts"
import { start } from "../../../support/Fibers.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { nameServer } from "../../../support/NameServer.ts"

const { namesMax, quietMillis, slowMillis, waitMillisMax } = HostLookup
const [first, second] = ["192.0.2.1", "192.0.2.2"]
const pinned = { isPinned: true }

const addressOf = ({ host, lookup }: HostLookup.Resolved) =>
  Effect.callback<unknown>((resume) =>
    lookup!(host, {}, (_, address) => resume(Effect.succeed(address)))
  )

const open = Effect.gen(function* () {
  const names = yield* nameServer
  const log = new LogLines()
  /** Starts an attempt, which ends with an address or with the message of its failure. */
  const attempt = (options?: HostLookup.Options, host = "n1.test") =>
    HostLookup.resolve({ host, port: 1 }, options).pipe(
      Effect.flatMap(addressOf),
      Effect.catch(({ message }) => Effect.succeed(message)),
      names.provide,
      Effect.provide(Logger.layer([log.logger])),
      start
    )
  const answered = Effect.fnUntraced(function* (
    millis: number,
    address: string,
    options?: HostLookup.Options,
    host?: string
  ) {
    const running = yield* attempt(options, host)
    yield* names.answerAfter(millis, address)
    return yield* Fiber.join(running)
  })
  return { ...names, answered, attempt, lines: () => log.all.map(({ message }) => message) }
})

it.effect("resolving a host that is already an IP address makes no DNS lookup", () =>
  Effect.gen(function* () {
    const { hosts, provide } = yield* open
    for (const host of [first, "::1"]) {
      expect(yield* provide(HostLookup.resolve({ host, port: 1 }))).toMatchObject({ host })
    }
    expect(hosts).toEqual([])
  })
)

it.effect(
  "connection attempts to one host name share a pending DNS lookup, even after the attempt that started it has given up",
  () =>
    Effect.gen(function* () {
      const { answerAfter, attempt, hosts } = yield* open
      yield* Fiber.interrupt(yield* attempt())
      const late = yield* attempt()
      yield* TestClock.adjust(waitMillisMax)
      expect(yield* Fiber.join(late)).toBe("no address for n1.test within 15000 ms")
      const attempts = [yield* attempt(), yield* attempt(pinned)]
      yield* answerAfter(waitMillisMax - 1, first)
      expect([yield* Fiber.joinAll(attempts), hosts]).toEqual([[first, first], ["n1.test"]])
    })
)

it.effect.each([{}, pinned])(
  "if a host name gets a new address, the next connection attempt uses that address (options: %o)",
  (options) =>
    Effect.gen(function* () {
      const { answered } = yield* open
      expect(yield* answered(0, first, options)).toBe(first)
      expect(yield* answered(slowMillis - 1, second, options)).toBe(second)
    })
)

it.effect("while a DNS lookup is slow, only a connection with a pin uses the cached address", () =>
  Effect.gen(function* () {
    const { answerAfter, answered, attempt } = yield* open
    yield* answered(0, first)
    const attempts = [yield* attempt(pinned), yield* attempt()]
    yield* answerAfter(5_000, second)
    expect(yield* Fiber.joinAll(attempts)).toEqual([first, second])
    expect(yield* answered(5_000, first, pinned)).toBe(second)
  })
)

it.effect.each(["EAI_AGAIN", "EAI_FAIL"])(
  "while DNS lookups fail with %s, only a connection with a pin uses the cached address",
  (code) =>
    Effect.gen(function* () {
      const { answered, attempt, lines, next } = yield* open
      const failure = `getaddrinfo ${code} n1.test`
      const failAfter = Effect.fnUntraced(function* (millis: number) {
        const attempts = [yield* attempt({ ...pinned, isLogged: true }), yield* attempt()]
        yield* TestClock.adjust(millis)
        ;(yield* next).fail(code)
        return yield* Fiber.joinAll(attempts)
      })
      expect(yield* failAfter(0)).toEqual([failure, failure])
      yield* answered(0, first)
      yield* TestClock.adjust(quietMillis)
      for (const millis of [0, 10_000, 0])
        expect(yield* failAfter(millis)).toEqual([first, failure])
      expect(lines().filter((line) => line.includes(failure))).toHaveLength(2)
      expect(yield* answered(0, second, pinned)).toBe(second)
    })
)

it.effect(
  "the cached address of a host name is dropped once DNS says that the name does not exist",
  () =>
    Effect.gen(function* () {
      const { answered, attempt, next } = yield* open
      yield* answered(0, first)
      const failing = yield* attempt(pinned)
      ;(yield* next).fail("ENOTFOUND")
      expect(yield* Fiber.join(failing)).toBe("getaddrinfo ENOTFOUND n1.test")
      expect(yield* answered(5_000, second, pinned)).toBe(second)
    })
)

it.effect("a full address cache drops the host name that was used least recently", () =>
  Effect.gen(function* () {
    const { answered, attempt } = yield* open
    for (const host of ["kept.test", "lost.test", "kept.test"]) yield* answered(0, first, {}, host)
    for (let at = 1; at < namesMax; at++) yield* Fiber.interrupt(yield* attempt({}, `${at}.test`))
    const attempts = [yield* attempt(pinned, "kept.test"), yield* attempt(pinned, "lost.test")]
    yield* TestClock.adjust(waitMillisMax)
    expect(yield* Fiber.joinAll(attempts)).toEqual([first, expect.stringContaining("no address")])
  })
)

it.effect(
  "a member logs a slow or failed DNS lookup once, and again only after a period without that problem",
  () =>
    Effect.gen(function* () {
      const { answered, attempt, lines, next } = yield* open
      const logged = { isLogged: true }
      const failSlowly = Effect.gen(function* () {
        const failing = yield* attempt(logged)
        yield* TestClock.adjust(10_000)
        ;(yield* next).fail("EAI_AGAIN")
        yield* Fiber.join(failing)
      })
      yield* answered(5_000, first)
      yield* answered(0, first, logged)
      expect(lines()).toEqual([])
      for (let retry = 0; retry < 3; retry++) {
        yield* failSlowly
        yield* answered(0, first, logged)
        yield* TestClock.adjust(quietMillis / 2)
      }
      expect(lines()).toEqual([
        expect.stringContaining("n1.test takes more than 1000 ms"),
        expect.stringContaining("n1.test failed (getaddrinfo EAI_AGAIN n1.test)")
      ])
      yield* TestClock.adjust(quietMillis)
      yield* failSlowly
      expect(lines()).toHaveLength(4)
    })
)
