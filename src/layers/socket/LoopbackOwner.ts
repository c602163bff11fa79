/**
 * Asks Linux which account has opened a loopback connection (SPEC §21).
 *
 * Linux lists every TCP socket with its owner. One read of that table runs at a time, and serves all the
 * connections that were waiting when it began. Proof: `test/layers/socket/LoopbackOwner.test.ts`.
 */
import { open } from "node:fs/promises"
import { isIPv4, type Socket } from "node:net"
import { endianness } from "node:os"
import { text } from "node:stream/consumers"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import * as RunningClock from "../runtime/RunningClock.ts"

/** `own` is this process's account, or root. `closed` means that the connection must end unanswered. */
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
/** A hanging mount can occupy all the threads that read files. The caller must then connect again. */
const waitMillisMax = 10_000
/** A user namespace shows this id for every account that it does not map. */
const overflowId = 65_534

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
  const [ipv4, ipv6] = [finderOf(() => read("net/tcp")), finderOf(() => read("net/tcp6"))]
  const mapsEveryId = async () =>
    /\s4294967295\s*$/.test(await text(read("uid_map")).catch(() => ""))
  const rowOf = async (connection: Connection): Promise<Row | undefined> => {
    const from = endOf(connection.remoteAddress, connection.remotePort)
    const to = endOf(connection.localAddress, connection.localPort)
    if (from === undefined || to === undefined) return undefined
    const isIpv4 = isIPv4(connection.localAddress!)
    // An IPv6 socket reaches an IPv4 port through a mapped address, as Java's sockets do.
    const prefix = isIpv4 ? wordsOf("00000000000000000000ffff") : ""
    for (let count = 0; count < readsMax && !connection.destroyed; count++) {
      const row =
        (isIpv4 ? await ipv4(`${from} ${to}`) : undefined) ??
        (await ipv6(`${prefix}${from} ${prefix}${to}`))
      if (row !== undefined) return row
    }
    return undefined
  }
  const ownerOf = async (connection: Connection): Promise<Owner> => {
    const row = await rowOf(connection)
    // After a reset, the row can belong to a new connection with the same ports.
    if (row === "closed" || connection.destroyed) return "closed"
    if (row === undefined) return "unknown"
    if (row !== 0 && row !== ownId) return "other"
    return row !== overflowId || (await mapsEveryId()) ? "own" : "unknown"
  }
  return (connection) =>
    RunningClock.timeoutOrElse(
      Effect.promise(() => ownerOf(connection)),
      { duration: waitMillisMax, orElse: () => Effect.succeed<Owner>("closed") }
    )
}

/** The id of a socket's owner. A closed socket has no inode, and Linux can show root as its owner. */
type Row = number | "closed"

const rowForm = /^ *\d+: (\S+ \S+) \S+ \S+ \S+ \S+ +(\d+) +\S+ (\d+)/gm

/** Returns the search for a row by its two ends. A caller never shares a read that began earlier. */
function finderOf(read: () => AsyncIterable<string>): (ends: string) => Promise<Row | undefined> {
  let rows = Promise.resolve(new Map<string, Row>())
  let waiting = new Set<string>()
  return async (ends) => {
    if (waiting.size === 0) {
      rows = rows.then(() => {
        const wanted = waiting
        waiting = new Set()
        return rowsOf(read(), wanted).catch(() => new Map())
      })
    }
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
    for (const [, ends, id, inode] of page.matchAll(rowForm)) {
      if (!wanted.has(ends!)) continue
      rows.set(ends!, inode === "0" ? "closed" : Number(id))
      if (inode !== "0") wanted.delete(ends!)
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
