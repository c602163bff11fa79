/**
 * The wire between the hosts, which runs in a worker thread. It records each packet, and delivers it after a
 * fixed delay to the host that has the destination address.
 *
 * The record is a pcap file that tcpdump and Wireshark can read. It includes the packets that are dropped
 * because a host is cut off.
 */
import { createSocket } from "node:dgram"
import { createWriteStream } from "node:fs"
import { parentPort, workerData } from "node:worker_threads"
import type { WireOrder, WireSettings } from "./Hosts.ts"

const { millis, port, record } = workerData as WireSettings

/** Maps each address to its host's UDP port, and to whether that host is cut off. */
const hosts = new Map<string, { readonly port: number; readonly isCut: boolean }>()

const linkTypeRaw = 101
const packetBytesMax = 65_535
const file = createWriteStream(record)
const header = Buffer.alloc(24)
header.writeUInt32LE(0xa1b2c3d4, 0)
header.writeUInt16LE(2, 4)
header.writeUInt16LE(4, 6)
header.writeUInt32LE(packetBytesMax, 16)
header.writeUInt32LE(linkTypeRaw, 20)
file.write(header)

const recordPacket = (packet: Buffer): void => {
  const now = Math.round(performance.timeOrigin + performance.now())
  const head = Buffer.alloc(16)
  head.writeUInt32LE(Math.floor(now / 1000), 0)
  head.writeUInt32LE((now % 1000) * 1000, 4)
  head.writeUInt32LE(packet.length, 8)
  head.writeUInt32LE(packet.length, 12)
  file.write(head)
  file.write(packet)
}

const socket = createSocket("udp4")
let isOver = false
socket.on("message", (packet, { port: from }) => {
  const isIpv4 = packet.length >= 20 && packet[0]! >> 4 === 4
  if (!isIpv4) return
  recordPacket(packet)
  const to = hosts.get([...packet.subarray(16, 20)].join("."))
  const isFromCut = [...hosts.values()].some((host) => host.port === from && host.isCut)
  if (to === undefined || to.isCut || isFromCut) return
  setTimeout(() => {
    if (!isOver) socket.send(packet, to.port, "127.0.0.1")
  }, millis)
})
socket.bind(port, "127.0.0.1", () => parentPort?.postMessage("ready"))

parentPort?.on("message", (order: WireOrder) => {
  if (order === "end") {
    isOver = true
    socket.close()
    file.end(() => parentPort?.postMessage("ended"))
    return
  }
  hosts.clear()
  for (const [address, host] of order) hosts.set(address, host)
})
