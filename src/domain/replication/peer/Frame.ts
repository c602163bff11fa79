/**
 * Frames on a connection between two members: a length, a type, a body (SPEC §9).
 *
 * The reader checks a frame's length before it allocates memory for the frame. The bytes of one frame are
 * never read as part of another. A frame that arrives in one piece is not copied. Proof: `Frame.test.ts`.
 *
 * Shape (numbers in parentheses are sizes in bytes): `length(4) ‖ type(1) ‖ body`. The length covers the type
 * and the body.
 */
import * as Result from "effect/Result"
import { ByteQueue } from "../../base/bytes/ByteQueue.ts"
import { Malformed } from "../../base/bytes/Errors.ts"
import * as Limits from "../../Limits.ts"

/**
 * The frame types. The first frame of a connection states its purpose:
 * - `hello`: Raft messages. The answer is `welcome` or `refusal`. Frames of type `messages` follow.
 * - `transfer`: a snapshot. The answer is the same as for `hello`. The sender then sends one `messages` frame
 *   with a single message, the `chunk` frames, and `end`. The receiver sends `alive` periodically, and
 *   `outcome` at the end.
 * - `pull`: a member asks for the state. After the welcome it sends `alive`, and then acts as the receiver of
 *   a `transfer`.
 * - `requests`: RPC requests. The answer is the same as for `hello`. After the welcome, the RPC protocol
 *   takes over.
 * - `introduction`: a node wants to become a member. The answer is `admission`.
 * - `proven`: a signed introduction. The answer is also a `proven` frame.
 * - `challenge`: the leader asks for the node's capabilities. The answer is `capability`.
 *
 * A `keyProof` frame may come at any point, also before the first frame (`KeyProof`).
 */
export const types = {
  hello: 1,
  welcome: 2,
  refusal: 3,
  messages: 4,
  introduction: 5,
  admission: 6,
  transfer: 7,
  chunk: 8,
  end: 9,
  alive: 10,
  outcome: 11,
  challenge: 12,
  capability: 13,
  requests: 14,
  proven: 15,
  keyProof: 16,
  pull: 17
} as const
export type FrameType = keyof typeof types

export interface Frame {
  readonly type: FrameType
  readonly body: Buffer
}

/** Bytes before the body. */
export const headerBytes = 5

const names = new Map<number, FrameType>(
  Object.entries(types).map(([name, code]) => [code, name as FrameType])
)

/** The header of a frame whose body is sent after it. */
export function header(type: FrameType, bodyBytes: number): Buffer {
  const bytes = Buffer.allocUnsafe(headerBytes)
  bytes.writeUInt32BE(bodyBytes + 1, 0)
  bytes.writeUInt8(types[type], 4)
  return bytes
}

/**
 * A mutable reader that splits incoming bytes into frames. Use one reader per connection and direction, and
 * close the connection after a failure.
 */
export class FrameReader {
  private bytesMax: number
  private readonly queue = new ByteQueue()

  /** `bytesMax` limits the combined size of type and body. Pass a low limit for an unidentified peer. */
  constructor({ bytesMax = Limits.frameBytesMax }: { readonly bytesMax?: number } = {}) {
    this.bytesMax = bytesMax
  }

  /** Changes the size limit, once the peer is identified. */
  allow(bytesMax: number): void {
    this.bytesMax = bytesMax
  }

  /**
   * Adds received bytes and returns the frames that are now complete. A frame's body can share memory with
   * the input.
   */
  push(bytes: Uint8Array): Result.Result<ReadonlyArray<Frame>, Malformed> {
    const { queue } = this
    queue.push(bytes)
    const frames: Array<Frame> = []
    while (queue.length >= headerBytes) {
      const head = queue.peek(headerBytes)
      const length = head.readUInt32BE(0)
      if (length < 1 || length > this.bytesMax) return refuse("outOfRange", 0)
      const type = names.get(head[4]!)
      if (type === undefined) return refuse("unknownTag", 4)
      if (queue.length < 4 + length) break
      frames.push({ type, body: queue.take(4 + length).subarray(headerBytes) })
    }
    return Result.succeed(frames)
  }
}

const refuse = (reason: Malformed["reason"], offset: number) =>
  Result.fail(new Malformed({ format: "frame", reason, offset }))
