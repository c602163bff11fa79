/** Only an open socket of this account or of root counts as the node's own. */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { type AddressInfo, connect, createServer, type Socket } from "node:net"
import { networkInterfaces } from "node:os"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { describe, expect, it, onTestFinished } from "vitest"
import * as LoopbackOwner from "../../../../src/layers/base/socket/LoopbackOwner.ts"
import { LogLines } from "../../../support/LogLines.ts"

describe("with a given table", () => {
  const connection = {
    destroyed: false,
    localAddress: "127.0.0.1",
    localPort: 0x1b9e,
    remoteAddress: "127.0.0.1",
    remotePort: 0xc001
  }
  const rowOf = (id: number, inode = 77, ends = "0100007F:C001 0100007F:1B9E") =>
    `   1: ${ends} 01 00000000:00000000 00:00000000 00000000 ${String(id).padStart(5)}        0 ${inode} 1 0\n`
  /** gVisor pads the inode, and lists no closed sockets. */
  const paddedRowOf = (id: number) =>
    `   1: 0100007F:C001 0100007F:1B9E 01 00000000:00000000 00:00000000 00000000 ${String(id).padStart(5)}        0       12 1 0000000000000000 0 0 0 0 -1\n`
  const listener = rowOf(1000, 70, "0100007F:1B9E 00000000:0000").replace(" 01 ", " 0A ")
  const nodeEnd = rowOf(1000, 71, "0100007F:1B9E 0100007F:C001")
  const errorOf = (code: string) => Object.assign(new Error(code), { code })
  type File = string | Error
  /** Each read returns the next table, and the last table stays. */
  const lookupOf = (
    tables: Array<File>,
    ownId = 1000,
    map: File = "  0  0 4294967295\n",
    ipv6: File = errorOf("ENOENT")
  ) =>
    LoopbackOwner.make(async function* (name) {
      const next = () => (tables.length > 1 ? tables.shift()! : tables[0]!)
      const file = name === "net/tcp6" ? ipv6 : name === "uid_map" ? map : next()
      if (file instanceof Error) throw file
      yield file
    }, ownId)
  const ownerBy = (...given: Parameters<typeof lookupOf>) =>
    Effect.runPromise(lookupOf(...given)(connection))

  it.each([
    ["this account", [rowOf(1000)], "own"],
    ["root", [rowOf(0)], "own"],
    ["another account", [rowOf(1001)], "other"],
    ["a closed socket, which shows root", [rowOf(0, 0)], "closed"],
    ["an open socket beside a closed one", [rowOf(0, 0) + rowOf(1001) + rowOf(0, 0)], "other"],
    ["the node's end", [rowOf(1000, 77, "0100007F:1B9E 0100007F:C001")], "unknown"],
    ["another address", [rowOf(1000, 77, "0200007F:C001 0100007F:1B9E")], "unknown"],
    ["a row that two reads miss", ["", "", rowOf(1000)], "own"],
    ["no row", [""], "unknown"],
    ["this account under gVisor", [paddedRowOf(1000)], "own"],
    ["another account under gVisor", [paddedRowOf(1001)], "other"],
    ["a connection that was reset", [listener], "closed"],
    ["a peer that has hung up", [listener + nodeEnd.replace(" 01 ", " 08 ")], "closed"],
    ["a connected peer that the table does not list", [listener + nodeEnd], "unknown"],
    ["a missing table", [errorOf("ENOENT")], "unknown"],
    ["a forbidden table", [errorOf("EACCES")], "unknown"]
  ])("judges %s", async (_name, tables, owner) => {
    expect(await ownerBy(tables)).toBe(owner)
  })

  /** Runs a lookup on the test clock, so that its pauses take no time. */
  const inTime = (lookup: Effect.Effect<LoopbackOwner.Owner>, log = new LogLines()) =>
    Effect.gen(function* () {
      const fiber = yield* Effect.forkChild(lookup)
      for (let step = 0; step < 100 && fiber.pollUnsafe() === undefined; step++)
        yield* Effect.andThen(TestClock.withLive(Effect.sleep(1)), TestClock.adjust(250))
      return fiber.pollUnsafe()
    }).pipe(Effect.provide([TestClock.layer(), Logger.layer([log.logger])]), Effect.runPromise)

  it.each(["EMFILE", "ENFILE", "ENOMEM", "EIO"])(
    "closes the connection if any of its reads keeps failing with %s",
    async (code) => {
      for (const lookup of [
        lookupOf([errorOf(code)]),
        lookupOf([""], 1000, "", errorOf(code)),
        lookupOf([rowOf(65_534)], 65_534, errorOf(code))
      ])
        expect(await inTime(lookup(connection))).toEqual(Exit.succeed("closed"))
    }
  )

  it.each([
    [1000, "own"],
    [1001, "other"]
  ])("logs a short failure once, and then judges the id %i as %s", async (id, owner) => {
    const log = new LogLines()
    const lookup = lookupOf([errorOf("EMFILE"), errorOf("EMFILE"), rowOf(id)])
    expect(await inTime(lookup(connection), log)).toEqual(Exit.succeed(owner))
    expect(log.warnings.map(({ message }) => message)).toEqual([expect.stringContaining("EMFILE")])
  })

  it("trusts the id of `nobody` only if no unmapped account shows that id too", async () => {
    expect(await ownerBy([rowOf(65_534)], 65_534)).toBe("own")
    expect(await ownerBy([rowOf(65_534)], 65_534, "0 100000 65536\n")).toBe("unknown")
  })

  it("reads once for 4,000 connections, and again for a connection that is newer than the read", async () => {
    const reads: Array<(table: string) => void> = []
    const lookup = LoopbackOwner.make(async function* () {
      yield await new Promise<string>((resolve) => reads.push(resolve))
    }, 1000)
    const many = Array.from({ length: 4_000 }, () => Effect.runPromise(lookup(connection)))
    await expect.poll(() => reads.length).toBe(1)
    const late = Effect.runPromise(lookup(connection))
    reads[0]!(rowOf(1000))
    expect(new Set(await Promise.all(many))).toEqual(new Set(["own"]))
    await expect.poll(() => reads.length).toBe(2)
    reads[1]!(rowOf(1001))
    expect([await late, reads.length]).toEqual(["other", 2])
  })
})

describe.for([
  ["127.0.0.1", "127.0.0.1"],
  ["127.0.0.2", "127.0.0.2"],
  ["127.0.0.1", "::ffff:127.0.0.1"],
  ["::1", "::1"]
] as const)("at %s, dialled as %s, Linux reports", ([listen, host]) => {
  const hasIpv6 = Object.values(networkInterfaces()).some((all) =>
    all?.some(({ address }) => address === "::1")
  )
  const isPossible = process.platform === "linux" && (hasIpv6 || !host.includes(":"))
  const lookup = Effect.runSync(LoopbackOwner.Current)
  const accepted = async (dial: (port: number) => void): Promise<Socket> => {
    const server = createServer({ allowHalfOpen: true, pauseOnConnect: true })
    await once(server.listen(0, listen), "listening")
    dial((server.address() as AddressInfo).port)
    const [socket] = await once(server, "connection")
    onTestFinished(() => {
      socket.destroy()
      server.close()
    })
    return socket
  }

  it("this account, but not after the client has closed", async ({ skip }) => {
    skip(!isPossible, "this machine lacks Linux or IPv6")
    let client: Socket
    const socket = await accepted((port) => {
      client = connect({ host, port })
    })
    expect(await Effect.runPromise(lookup(socket))).toBe("own")
    await once(client!.destroy(), "close")
    expect(await Effect.runPromise(lookup(socket))).toBe("closed")
  })

  it.for(["before", "after"])(
    "no stranger for a reset %s the node has read the peer's address",
    async (moment, { skip }) => {
      skip(!isPossible, "this machine lacks Linux or IPv6")
      let connected: Promise<Socket>
      const socket = await accepted((port) => {
        const client = connect({ host, port })
        connected = once(client, "connect").then(() => client)
      })
      if (moment === "after") expect(socket.remoteAddress).toBeDefined()
      await once((await connected!).resetAndDestroy(), "close")
      expect([await Effect.runPromise(lookup(socket)), socket.destroyed]).toEqual(["closed", false])
    }
  )

  it("this account for each of more connections than one read holds", async ({ skip }) => {
    skip(!isPossible, "this machine lacks Linux or IPv6")
    const sockets: Array<Socket> = []
    const server = createServer((socket) => sockets.push(socket))
    await once(server.listen(0, listen), "listening")
    const clients: Array<Socket> = []
    onTestFinished(() => {
      for (const socket of [...sockets, ...clients]) socket.destroy()
      server.close()
    })
    while (sockets.length < 1_000) {
      clients.push(connect({ host, port: (server.address() as AddressInfo).port }))
      await once(server, "connection")
    }
    const owners = Effect.forEach(sockets, lookup, { concurrency: "unbounded" })
    expect(new Set(await Effect.runPromise(owners))).toEqual(new Set(["own"]))
  })

  it("another account", async ({ skip }) => {
    skip(!isPossible || process.geteuid!() !== 0, "only root on Linux can change its account")
    const socket = await accepted((port) => {
      const program = `process.setuid(65533); net.connect(${port}, "${host}").resume()`
      spawn(process.execPath, ["-e", program], { stdio: "ignore" })
    })
    expect(await Effect.runPromise(lookup(socket))).toBe("other")
  })
})
