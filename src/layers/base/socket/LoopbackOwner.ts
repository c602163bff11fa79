/**
 * Asks Linux which account has opened a loopback connection (SPEC §21).
 *
 * Linux lists every TCP socket with its owner. One read of that table runs at a time, and serves all the
 * connections that were waiting when it began. Proof: `test/layers/base/socket/LoopbackOwner.test.ts`.
 */
import { open } from "node:fs/promises"
import { isIPv4, type Socket } from "node:net"
import { endianness } from "node:os"
import { text } from "node:stream/consumers"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Backoff from "../../../domain/Backoff.ts"
import { LogThrottle } from "../../../domain/base/telemetry/LogThrottle.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import * as RunningClock from "../runtime/RunningClock.ts"

/**
 * `own` is this process's account, or root. `unknown` means that this machine cannot tell, even on a retry.
 * `closed` means that the connection must end unanswered: the peer has hung up, or should connect again.
 */
export type Owner = "own" | "other" | "unknown" | "closed"

type Connection = Pick<
  Socket,
  "destroyed" | "localAddress" | "localPort" | "remoteAddress" | "remotePort"
>

export type Lookup = (connection: Connection) => Effect.Effect<Owner>

/** Reads a file of `/proc/self`. The `ProcSubset=pid` of systemd hides `/proc/net`, but not these files. */
type Read = (name: "net/tcp" | "net/tcp6" | "uid_map") => AsyncIterable<string>

/** Linux returns the table page by page, and can skip a row if another socket closes meanwhile. */
const readsMax = 5
/** Reads can keep failing, or a hanging mount can block them. The caller must then connect again. */
const waitMillisMax = 10_000
const pauseMillis = { min: 10, max: 250 }
/** A user namespace shows this id for every account that it does not map. */
const overflowId = 65_534
/** These errors say that a file is missing or forbidden. Any other error, such as `EMFILE`, can pass. */
const lastingCodes: ReadonlyArray<unknown> = ["ENOENT", "EACCES", "EPERM", "ERR_ACCESS_DENIED"]

/** The process's lookup. Other systems are only for development, so they trust every account. */
export const Current: Context.Reference<Lookup> = Context.Reference("sealog/LoopbackOwner", {
  defaultValue: (): Lookup =>
    process.platform === "linux" ? make(linesOf, process.geteuid!()) : () => Effect.succeed("own")
})

/**
 * Yields whole lines, about 1,700 at a time. A plain read returns only 27, and waits for a turn of the event
 * loop, so a busy program would need seconds. Linux fills these small parts in one call.
 */
async function* linesOf(name: Parameters<Read>[0]): AsyncGenerator<string> {
  const [count, size] = [128, 2_048]
  const bytes = Buffer.allocUnsafe(count * size)
  const parts = Array.from({ length: count }, (_, at) => bytes.subarray(at * size, (at + 1) * size))
  const file = await open(`/proc/self/${name}`)
  try {
    for (let rest = ""; ; ) {
      const { bytesRead } = await file.readv(parts)
      if (bytesRead === 0) return
      const lines = rest + bytes.toString("latin1", 0, bytesRead)
      const end = lines.lastIndexOf("\n") + 1
      rest = lines.slice(end)
      yield lines.slice(0, end)
    }
  } finally {
    await file.close()
  }
}

/** The lookup of a node. With `allowLocalUsers`, every account counts as the node's own. */
export const ofNode: Effect.Effect<Lookup, never, NodeConfig> = Effect.gen(function* () {
  return (yield* NodeConfig).allowLocalUsers ? () => Effect.succeed("own") : yield* Current
})

export function make(read: Read, ownId: number): Lookup {
  /** A file that this process can never read counts as empty. */
  async function* readOrEmpty(name: Parameters<Read>[0]): AsyncGenerator<string> {
    try {
      yield* read(name)
    } catch (error) {
      if (!lastingCodes.includes((error as NodeJS.ErrnoException).code)) throw error
    }
  }
  const ipv4 = finderOf(() => readOrEmpty("net/tcp"))
  const ipv6 = finderOf(() => readOrEmpty("net/tcp6"))
  const judge = async ({ id, isOpen }: Row): Promise<Owner> => {
    if (!isOpen) return "closed"
    if (id !== 0 && id !== ownId) return "other"
    if (id !== overflowId) return "own"
    return /\s4294967295\s*$/.test(await text(readOrEmpty("uid_map"))) ? "own" : "unknown"
  }
  const ownerOf = async (connection: Connection): Promise<Owner> => {
    const { localAddress, localPort, remoteAddress, remotePort } = connection
    // A connection that was reset has no peer, even before its socket is destroyed.
    if (remoteAddress === undefined || localAddress === undefined) return "closed"
    const [from, to] = [endOf(remoteAddress, remotePort), endOf(localAddress, localPort)]
    if (from === undefined || to === undefined) return "unknown"
    const isIpv4 = isIPv4(localAddress)
    // An IPv6 socket reaches an IPv4 port through a mapped address, as Java's sockets do.
    const prefix = isIpv4 ? wordsOf("00000000000000000000ffff") : ""
    for (let count = 0; count < readsMax; count++) {
      if (connection.destroyed) return "closed"
      const row =
        (isIpv4 ? await ipv4(`${from} ${to}`) : undefined) ??
        (await ipv6(`${prefix}${from} ${prefix}${to}`))
      if (row !== undefined) return judge(row)
    }
    // A reset removes both ends from the table. The listener's row shows that the table lists this port.
    const find = isIpv4 ? ipv4 : ipv6
    const nowhere = to.replace(/\w/g, "0")
    const [ownEnd, listener] = await Promise.all([find(`${to} ${from}`), find(`${to} ${nowhere}`)])
    return listener !== undefined && ownEnd?.isEstablished !== true ? "closed" : "unknown"
  }
  const pace = new LogThrottle()
  /** A client does not repeat its first connection by default, so the node waits out a short failure. */
  const untilRead = Effect.fnUntraced(function* (connection: Connection): Effect.fn.Return<Owner> {
    for (let attempt = 0; ; attempt++) {
      const lookup = Effect.tryPromise({ try: () => ownerOf(connection), catch: String })
      const result = yield* Effect.result(lookup)
      // After a reset, the row can belong to a new connection with the same ports.
      if (connection.destroyed) return "closed"
      if (Result.isSuccess(result)) return result.success
      if (pace.toReport(yield* RunningClock.nowMillis) !== undefined) {
        yield* Effect.logWarning(
          `cannot look up the account of a loopback connection (${result.failure}); the node closes the connection if this lasts for ${waitMillisMax} ms`
        )
      }
      yield* Effect.sleep(Backoff.millis(attempt, pauseMillis))
    }
  })
  return (connection) =>
    RunningClock.timeoutOrElse(untilRead(connection), {
      duration: waitMillisMax,
      orElse: () => Effect.succeed<Owner>("closed")
    })
}

/** One socket in the table. */
interface Row {
  /** The id of the socket's owner. */
  readonly id: number
  /** A closed socket has no inode, and Linux can show root as its owner. */
  readonly isOpen: boolean
  readonly isEstablished: boolean
}

/** Kernels pad the columns differently. */
const rowForm = /^ *\d+: +(\S+) +(\S+) +(\S+) +\S+ +\S+ +\S+ +(\d+) +\S+ +(\d+)/gm

/** Returns the search for a row by its two ends. A caller never shares a read that began earlier. */
function finderOf(read: () => AsyncIterable<string>): (ends: string) => Promise<Row | undefined> {
  let rows = Promise.resolve(new Map<string, Row>())
  let waiting = new Set<string>()
  const readNext = () => {
    const wanted = waiting
    waiting = new Set()
    return rowsOf(read(), wanted)
  }
  return async (ends) => {
    if (waiting.size === 0) rows = rows.then(readNext, readNext)
    waiting.add(ends)
    return (await rows).get(ends)
  }
}

/** Stops at the last wanted row, because Linux spends several milliseconds even on an empty table. */
async function rowsOf(
  table: AsyncIterable<string>,
  wanted: Set<string>
): Promise<Map<string, Row>> {
  const rows = new Map<string, Row>()
  for await (const page of table) {
    for (const [, local, remote, state, id, inode] of page.matchAll(rowForm)) {
      const ends = `${local} ${remote}`
      if (!wanted.has(ends)) continue
      rows.set(ends, { id: Number(id), isOpen: inode !== "0", isEstablished: state === "01" })
      if (inode !== "0") wanted.delete(ends)
    }
    if (wanted.size === 0) break
  }
  return rows
}

/** Formats one end of a connection as the table does. */
function endOf(address: string | undefined, port: number | undefined): string | undefined {
  if (address === undefined || port === undefined) return undefined
  if (address !== "::1" && !isIPv4(address)) return undefined
  const hex =
    address === "::1"
      ? "1".padStart(32, "0")
      : Buffer.from(address.split(".").map(Number)).toString("hex")
  return `${wordsOf(hex)}:${port.toString(16).toUpperCase().padStart(4, "0")}`
}

/** The table shows an address as words of 32 bits, in the machine's byte order. */
function wordsOf(hex: string): string {
  const bytes = Buffer.from(hex, "hex")
  return (endianness() === "LE" ? bytes.swap32() : bytes).toString("hex").toUpperCase()
}
