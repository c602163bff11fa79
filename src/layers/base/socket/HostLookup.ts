/**
 * Looks up the host name of an outgoing connection, for members and for clients.
 *
 * A lookup takes 5 s if the first name server is silent, which is longer than a connection may take. So the
 * lookup comes first, and has a time limit of its own. It holds a thread of Node's pool and cannot be
 * cancelled, so all attempts share one running lookup for each name.
 *
 * Every attempt asks for a new answer, because the address of a name can change. Only a connection that
 * checks a pin may use the previous answer instead, and only while the name servers are slow or down.
 * Proof: `test/layers/base/socket/HostLookup.test.ts`, `test/layers/base/socket/SlowNames.test.ts`.
 */
import * as dns from "node:dns"
import { isIP, type LookupFunction } from "node:net"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import type { Endpoint } from "../../../domain/Endpoint.ts"
import * as ErrorCode from "../../../domain/ErrorCode.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import * as RunningClock from "../runtime/RunningClock.ts"
import * as UrgentWarning from "../runtime/UrgentWarning.ts"

/** A lookup that takes longer than this is slow. */
export const slowMillis = 1_000
/** How long an attempt waits for a lookup. This allows for two silent name servers. */
export const waitMillisMax = 15_000
/** A problem with a name is logged again only if it has not occurred for this long. */
export const quietMillis = 600_000
/** The most names to remember. The name that was used least recently is forgotten first. */
export const namesMax = 256

/** Never empty. */
type Addresses = ReadonlyArray<dns.LookupAddress>

/** An endpoint whose host needs no further lookup. */
export interface Resolved extends Endpoint {
  /** The option of `net.connect` and `tls.connect`. It is `undefined` if the host is an IP address. */
  readonly lookup: LookupFunction | undefined
  /** Whether the addresses come from an earlier lookup, and may be out of date. */
  readonly isOld: boolean
}

export interface Options {
  /** Whether the connection checks a pin. Without one, an old address could lead to another cluster. */
  readonly isPinned?: boolean
  /** Whether to log a lookup that is slow or fails. A client reports a failure to its caller instead. */
  readonly isLogged?: boolean
}

/** What this process knows about one name. Mutable. */
interface Name {
  running: Deferred.Deferred<Addresses, Error> | undefined
  /** The last answer, unless a name server has since said that the name does not exist. */
  previous: Addresses | undefined
  readonly problemAtMillis: Map<"slow" | "failed", number>
}

type Ask = (host: string) => Promise<Addresses>

/** The lookups of a process. An instance holds mutable state. */
export class Lookups {
  private readonly names = new Map<string, Name>()
  private readonly ask: Ask

  constructor(ask: Ask) {
    this.ask = ask
  }

  /** Starts a lookup, unless one is running. The lookup outlives its callers, and its answer is kept. */
  join(host: string): { readonly name: Name; readonly answer: Effect.Effect<Addresses, Error> } {
    const name = this.nameOf(host)
    if (name.running !== undefined) return { name, answer: Deferred.await(name.running) }
    const running = Deferred.makeUnsafe<Addresses, Error>()
    const end = (exit: Exit.Exit<Addresses, Error>) => {
      name.running = undefined
      if (Exit.isSuccess(exit)) name.previous = exit.value
      Deferred.doneUnsafe(running, exit)
    }
    name.running = running
    this.ask(host).then(
      (addresses) => end(Exit.succeed(addresses)),
      (cause: Error) => {
        if (ErrorCode.of(cause) === "ENOTFOUND") name.previous = undefined
        end(Exit.fail(cause))
      }
    )
    return { name, answer: Deferred.await(running) }
  }

  private nameOf(host: string): Name {
    const { names } = this
    const name = names.get(host) ?? {
      running: undefined,
      previous: undefined,
      problemAtMillis: new Map()
    }
    names.delete(host)
    names.set(host, name)
    if (names.size > namesMax) names.delete(names.keys().next().value!)
    return name
  }
}

/** Asks the operating system, with the hints that `net.connect` uses. */
const system = new Lookups(async (host) =>
  dns.promises.lookup(host, { all: true, hints: process.platform === "win32" ? 0 : dns.ADDRCONFIG })
)

/** Tests replace the operating system's lookups. */
export const CurrentLookups: Context.Reference<Lookups> = Context.Reference("sealog/Lookups", {
  defaultValue: () => system
})

/** Looks up the endpoint's host. An endpoint that is already resolved is returned as it is. */
export const resolve = Effect.fnUntraced(function* (
  endpoint: Endpoint | Resolved,
  { isLogged = false, isPinned = false }: Options = {}
): Effect.fn.Return<Resolved, Error> {
  if ("lookup" in endpoint) return endpoint
  const { host, port } = endpoint
  if (isIP(host) !== 0) return { host, port, lookup: undefined, isOld: false }
  const { answer, name } = (yield* CurrentLookups).join(host)
  const report = (problem: "slow" | "failed", what: string) =>
    Effect.flatMap(MonotonicClock.nowMillis, (nowMillis) => {
      if (!isLogged) return Effect.void
      const lastMillis = name.problemAtMillis.get(problem) ?? Number.NEGATIVE_INFINITY
      name.problemAtMillis.set(problem, nowMillis)
      if (nowMillis - lastMillis < quietMillis) return Effect.void
      return UrgentWarning.log(`the lookup of the host name ${host} ${what}`)
    })
  const resolvedTo = (addresses: Addresses): Resolved => ({
    host,
    port,
    lookup: lookupOf(addresses),
    isOld: false
  })
  const oldAnswer = (): Resolved | undefined =>
    isPinned && name.previous !== undefined
      ? { ...resolvedTo(name.previous), isOld: true }
      : undefined
  return yield* Effect.gen(function* () {
    const early = yield* RunningClock.timeoutOption(answer, slowMillis)
    if (Option.isSome(early)) return resolvedTo(early.value)
    yield* report("slow", `takes more than ${slowMillis} ms; check this machine's name servers`)
    const old = oldAnswer()
    if (old !== undefined) return old
    const late = yield* RunningClock.timeoutOption(answer, waitMillisMax - slowMillis)
    if (Option.isSome(late)) return resolvedTo(late.value)
    return yield* Effect.fail(new Error(`no address for ${host} within ${waitMillisMax} ms`))
  }).pipe(
    Effect.tapError(({ message }) =>
      report("failed", `failed (${message}); check the name, and this machine's name servers`)
    ),
    Effect.catch((failure) => {
      const old = oldAnswer()
      return old === undefined ? Effect.fail(failure) : Effect.succeed(old)
    })
  )
})

/** Node.js tries the addresses in turn. It expects the callback in a later tick, as from a real lookup. */
const lookupOf =
  (addresses: Addresses): LookupFunction =>
  (_host, { all }, callback) => {
    const { address, family } = addresses[0]!
    process.nextTick(() =>
      all === true ? callback(null, [...addresses]) : callback(null, address, family)
    )
  }
