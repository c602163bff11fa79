/**
 * Sends and receives frames on one TCP connection between two nodes.
 *
 * Until the peer is identified, the size of its frames is limited. The limit is just large enough for a
 * greeting, an introduction or a challenge. A malformed frame closes the connection. Every socket error is
 * handled.
 * Proof: `test/layers/replication/peer/TransportSocket.test.ts`.
 */
import type { Socket } from "node:net"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import * as Challenge from "../../../domain/encryption/capability/Challenge.ts"
import type { Pin } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as Frame from "../../../domain/replication/peer/Frame.ts"
import * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import * as Introduction from "../../../domain/replication/peer/Introduction.ts"
import * as KeyProof from "../../../domain/replication/peer/KeyProof.ts"
import * as Signature from "../../../domain/replication/peer/Signature.ts"
import type { KeyPair } from "../../../services/storage/NodeIdentity.ts"
import * as Tls from "./Tls.ts"

const keepAliveMillis = 5_000
const copiedBytesMax = 2 * Limits.kibibyte

/** Each connection has its own instance, which holds mutable state. */
export class PeerSocket {
  /** Called for each frame. A frame that arrives while this is unset closes the connection. */
  onFrame: ((frame: Frame.Frame) => void) | undefined = undefined
  /** Called when the socket's write buffer has drained. */
  onDrained: () => void = () => {}
  /** Called once the peer is identified. */
  onTrusted: () => void = () => {}
  bytesReceived = 0
  bytesSent = 0
  /** The fingerprint (pin) of the other end's key. It is `undefined` on a plaintext connection. */
  readonly pin: Pin | undefined
  private readonly socket: Socket
  private readonly wire: Socket
  private readonly reader = new Frame.FrameReader({
    bytesMax:
      Math.max(Handshake.bytesMax, Introduction.bytesMax + Signature.bytes, Challenge.bytesMax) + 1
  })
  /** The other end's latest key proof. It is verified only when the member's pin changes. */
  private keyProof: Signature.Signature | undefined = undefined
  /** The pin of the newest key that this end has presented or proven. */
  private ownNewestPin: Pin | undefined = undefined
  private readonly closeSignal = Deferred.makeUnsafe<void>()

  /** `wire` is the TCP socket beneath a TLS socket. */
  constructor(socket: Socket, pin?: Pin, wire: Socket = socket) {
    this.wire = wire
    this.socket = socket
    this.pin = pin
    socket.setNoDelay(true)
    socket.setKeepAlive(true, keepAliveMillis)
    socket.on("data", (bytes: Buffer) => this.onData(bytes))
    socket.on("drain", () => this.onDrained())
    // A `close` event follows every error.
    socket.on("error", () => {})
    socket.on("close", () => Deferred.doneUnsafe(this.closeSignal, Exit.void))
    // The listener may have paused the socket to peek at the first byte.
    socket.resume()
  }

  /** Returns when either side has closed the connection. */
  get closed(): Effect.Effect<void> {
    return Deferred.await(this.closeSignal)
  }

  /** Unlike `bytesReceived`, this count grows while a TLS record of 16 KiB is still incomplete. */
  get wireBytesRead(): number {
    return this.wire.bytesRead
  }

  /** The other end's IP address. It may be unknown once the connection has closed. */
  get remoteAddress(): string | undefined {
    return this.socket.remoteAddress
  }

  /** Vouchers and key proofs need TLS. */
  get isSecure(): boolean {
    return this.pin !== undefined
  }

  /** The pin of the other end's newest key, unverified. */
  get announcedPin(): Pin | undefined {
    return this.keyProof === undefined ? this.pin : Signature.pinOf(this.keyProof)
  }

  /** Proves that this end holds the key, unless it has presented or proven that key already. */
  prove({ pin, privateKey }: KeyPair): void {
    if (this.socket.destroyed || !this.isSecure) return
    this.ownNewestPin ??= this.ownPin
    if (this.ownNewestPin === pin) return
    this.ownNewestPin = pin
    this.send("keyProof", KeyProof.encode(privateKey, this.binding!))
  }

  /** Whether the other end has proven on this connection that it holds the key with this pin. */
  hasProven(pin: Pin | undefined): boolean {
    if (pin === undefined || this.keyProof === undefined || this.socket.destroyed) return false
    return KeyProof.isOf(this.keyProof, pin, this.binding!)
  }

  /** The pin of the key that this node presented on this connection. */
  get ownPin(): Pin | undefined {
    return Tls.ownPinOf(this.socket)
  }

  /**
   * A secret from the TLS session, which ties a signature to this connection. A plaintext connection has no
   * such secret.
   */
  get binding(): Buffer | undefined {
    return Tls.bindingOf(this.socket)
  }

  /** Returns the first frame, or `undefined` if the connection closes before one arrives. */
  get first(): Effect.Effect<Frame.Frame | undefined> {
    const frame = Effect.callback<Frame.Frame>((resume) => {
      this.onFrame = (frame) => {
        this.onFrame = undefined
        resume(Effect.succeed(frame))
      }
    })
    return Effect.raceFirst(frame, Effect.as(this.closed, undefined))
  }

  /** Marks the peer as identified, and allows frames of up to `bytesMax` bytes. */
  trust(bytesMax: number = Limits.frameBytesMax): void {
    this.reader.allow(bytesMax)
    this.onTrusted()
  }

  /** Stops reading from the peer. Frames that have already arrived may still be delivered. */
  pause(): void {
    this.socket.pause()
  }

  resume(): void {
    this.socket.resume()
  }

  /**
   * Whether the write buffer is full. Once true, this stays true until the socket calls {@link onDrained}. A
   * closed socket always counts as full.
   */
  get isFull(): boolean {
    const { destroyed, writableNeedDrain } = this.socket
    return destroyed || writableNeedDrain
  }

  /** Sends a frame. Returns false if the socket is closed or its write buffer is full ({@link isFull}). */
  send(type: Frame.FrameType, body: Buffer): boolean {
    const header = Frame.header(type, body.length)
    this.bytesSent += header.length + body.length
    // Copying a small body is cheaper than passing two buffers through the stream.
    if (body.length < copiedBytesMax) return this.socket.write(Buffer.concat([header, body]))
    this.socket.cork()
    this.socket.write(header)
    const hasRoom = this.socket.write(body)
    this.socket.uncork()
    return hasRoom
  }

  /** Sends one last frame and closes. */
  endWith(type: Frame.FrameType, body: Buffer): void {
    this.socket.end(Buffer.concat([Frame.header(type, body.length), body]))
  }

  /** Stops reading frames, and hands over the paused socket for use by another protocol. */
  release(): Socket {
    this.socket.removeAllListeners("data")
    return this.socket.pause()
  }

  destroy(): void {
    this.socket.destroy()
  }

  private onData(bytes: Buffer): void {
    this.bytesReceived += bytes.length
    const frames = this.reader.push(bytes)
    if (Result.isFailure(frames)) return this.destroy()
    for (const frame of frames.success) {
      if (frame.type === "keyProof") {
        const proof = KeyProof.decode(frame.body)
        if (!this.isSecure || Result.isFailure(proof)) return this.destroy()
        this.keyProof = proof.success
      } else if (this.onFrame === undefined) return this.destroy()
      else this.onFrame(frame)
    }
  }
}
