/**
 * Reserves ports for child processes that stop and restart on them. A reservation lasts as long as the
 * requesting process.
 *
 * Ports are reserved in blocks. The process that listens on a block's first port owns the whole block, so no
 * other run on the machine takes a port while its node is down. The blocks are below the ephemeral port
 * range, which starts at 32,768 on Linux.
 */
import { randomInt } from "node:crypto"
import { createServer, type Server } from "node:net"
import * as Effect from "effect/Effect"

const from = 12_000
const blockSize = 100
const blocks = 200
/** A process that needs more blocks than this releases its oldest block. */
const heldMax = 10

/** The stored clusters in `test/releases` use these peer ports, so they are never handed out. */
export const storedClusterPorts = [27_171, 27_172, 27_173] as const
const isStored = (port: number) => storedClusterPorts.some((stored) => stored === port)

interface Block {
  readonly door: Server
  readonly end: number
  next: number
}

/** This process's blocks. New ports come from the last block. */
const ownBlocks: Array<Block> = []

/** Listens on the loopback interface. Returns `undefined` if the port is in use. */
const listen = (port: number): Effect.Effect<Server | undefined> =>
  Effect.callback((resume) => {
    const server = createServer((stray) => stray.destroy())
    server.once("error", () => resume(Effect.undefined))
    server.listen(port, "127.0.0.1", () => resume(Effect.succeed(server)))
  })

const close = (server: Server): Effect.Effect<void> =>
  Effect.callback((resume) => {
    server.close(() => resume(Effect.void))
  })

/** Whether the port is free on the loopback interface at this moment. */
export const isFree = Effect.fnUntraced(function* (port: number) {
  const server = yield* listen(port)
  if (server !== undefined) yield* close(server)
  return server !== undefined
})

/** Takes the first free block, starting the search at a random block. */
const takeBlock = Effect.gen(function* () {
  const first = randomInt(blocks)
  for (let nth = 0; nth < blocks; nth++) {
    const start = from + ((first + nth) % blocks) * blockSize
    const door = yield* listen(start)
    if (door === undefined) continue
    door.unref()
    ownBlocks.push({ door, next: start + 1, end: start + blockSize })
    if (ownBlocks.length > heldMax) yield* close(ownBlocks.shift()!.door)
    return
  }
  return yield* Effect.die(new Error("all blocks of ports are taken by other processes"))
})

/** Returns ports that were free a moment ago, and are not among the last 900 that this process received. */
export const keptPorts = Effect.fnUntraced(function* (count: number) {
  const ports: Array<number> = []
  while (ports.length < count) {
    const block = ownBlocks.at(-1)
    if (block === undefined || block.next === block.end) {
      yield* takeBlock
      continue
    }
    const port = block.next++
    if (!isStored(port) && (yield* isFree(port))) ports.push(port)
  }
  return ports
})
