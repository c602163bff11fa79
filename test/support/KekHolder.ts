/**
 * Searches raw bytes as the holder of a KEK would. It follows SPEC §4, §5, §8 and §16, and imports nothing
 * from `src`. It knows a KEK without slots.
 *
 * A free page has no index, so the search recognizes keys and envelopes by their first bytes. It ignores
 * tags: GCM is counter mode, so the key and the nonce decrypt an envelope without its AAD or its length.
 * The holder remembers every key, salt and nonce from earlier searches.
 */
import { createDecipheriv, hkdfSync } from "node:crypto"
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"

const headerBytes = 18
const wrappedBytes = 61
const pieceBytes = 4_060
/** `term(8) ‖ kind(1) ‖ 0x01 ‖ proposalId(8)` precede the envelope of an entry. */
const entryHeadBytes = 18
/** A secret must lie within this many bytes from the start of its envelope. */
const reachBytes = 16_384

function* placesOf(bytes: Buffer, pattern: Buffer | string): Generator<number> {
  for (let at = bytes.indexOf(pattern); at >= 0; at = bytes.indexOf(pattern, at + 1)) yield at
}

const derive = (key: Buffer, salt: Buffer | string, info: string): Buffer =>
  Buffer.from(hkdfSync("sha256", key, salt, info, 32))

/** Decrypts bytes that lie `offset` bytes into a ciphertext. */
function decrypt(key: Buffer, nonce: Buffer, bytes: Buffer, offset = 0): Buffer {
  const cipher = createDecipheriv("aes-256-ctr", key, Buffer.concat([nonce, Buffer.of(0, 0, 0, 2)]))
  cipher.update(Buffer.alloc(offset))
  return cipher.update(bytes)
}

export class KekHolder {
  private readonly kek: Buffer
  private readonly secrets: ReadonlyArray<string>
  /** By key id, in hexadecimal. */
  private readonly dataKeys = new Map<string, { readonly key: Buffer; readonly isRaft: boolean }>()
  private readonly salts = new Set<string>()
  /** By the entry's index, in hexadecimal. */
  private readonly entries = new Map<string, { readonly key: Buffer; readonly nonce: Buffer }>()

  constructor(kek: Buffer, secrets: ReadonlyArray<string>) {
    this.kek = kek
    this.secrets = secrets
  }

  /** Returns the secrets in any file under `directory`. */
  searchDirectory(directory: string): ReadonlyArray<string> {
    const files = readdirSync(directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ name, parentPath }) => readFileSync(join(parentPath, name)))
    return this.search(...files)
  }

  /** Returns the secrets in these files, in the order of the constructor's list. */
  search(...files: ReadonlyArray<Buffer>): ReadonlyArray<string> {
    const contents = files.map((file) =>
      file.toString("latin1", 0, 7) === "SEALFIL" ? this.streamOf(file) : file
    )
    for (const bytes of contents) this.learn(bytes)
    const found = new Set<string>()
    for (const bytes of contents) {
      for (const plaintext of this.plaintextsOf(bytes)) {
        for (const secret of this.secrets) if (plaintext.includes(secret)) found.add(secret)
      }
    }
    return this.secrets.filter((secret) => found.has(secret))
  }

  /** `identity` is `clusterId(16) ‖ keyId(4) ‖ purpose(1)`. */
  private unwrap(wrapped: Buffer, ...identity: ReadonlyArray<Buffer>): Buffer | undefined {
    try {
      const cipher = createDecipheriv("aes-256-gcm", this.kek, wrapped.subarray(1, 13), {
        authTagLength: 16
      })
      cipher.setAAD(Buffer.concat([Buffer.from("K"), ...identity]))
      cipher.setAuthTag(wrapped.subarray(45, wrappedBytes))
      return Buffer.concat([cipher.update(wrapped.subarray(13, 45)), cipher.final()])
    } catch {
      return undefined
    }
  }

  /** Collects the data keys of every record `sidecar`, and the salt of every record `names`. */
  private learn(bytes: Buffer): void {
    for (const at of placesOf(bytes, Buffer.of(wrappedBytes, 1))) {
      const idAndPurpose = bytes.subarray(at - 30, at - 25)
      const key = this.unwrap(bytes.subarray(at + 1), bytes.subarray(at - 17, at - 1), idAndPurpose)
      if (key)
        this.dataKeys.set(idAndPurpose.toString("hex", 0, 4), {
          key,
          isRaft: idAndPurpose[4] === 2
        })
    }
    // LMDB may pad a row's key to an even length.
    for (const at of placesOf(bytes, "names")) {
      for (const from of [at + 5, at + 6]) {
        if (bytes[from] === 1) this.salts.add(bytes.toString("hex", from + 1, from + 17))
      }
    }
  }

  private *plaintextsOf(bytes: Buffer): Generator<Buffer> {
    yield bytes
    for (const [id, { isRaft, key }] of this.dataKeys) {
      const nameKeys = [...this.salts].map((salt) =>
        derive(key, Buffer.from(salt, "hex"), "sealog/names")
      )
      const keys = isRaft ? [key] : [key, derive(key, "", "sealog/session-result"), ...nameKeys]
      for (const at of placesOf(bytes, Buffer.from(`0100${id}`, "hex"))) {
        const nonce = Buffer.from(bytes.subarray(at + 6, at + headerBytes))
        for (const each of keys)
          yield decrypt(each, nonce, bytes.subarray(at + headerBytes, at + reachBytes))
        const head = at - entryHeadBytes
        if (isRaft) this.entries.set(bytes.toString("hex", head - 8, head), { key, nonce })
      }
    }
    // The key of a piece is `index(8) ‖ number(2)`. LMDB stores the key's length before it.
    for (const at of placesOf(bytes, Buffer.of(10, 0, 0, 0, 0, 0))) {
      const entry = this.entries.get(bytes.toString("hex", at + 2, at + 10))
      const offset = (bytes[at + 11] ?? 0) * pieceBytes - entryHeadBytes - headerBytes
      if (entry === undefined || offset < 0) continue
      yield decrypt(entry.key, entry.nonce, bytes.subarray(at + 12, at + 12 + pieceBytes), offset)
    }
  }

  /** Decrypts the frames of a backup. */
  private streamOf(file: Buffer): Buffer {
    const slot = file.subarray(56)
    const key = this.unwrap(
      slot.subarray(4),
      file.subarray(12, 28),
      slot.subarray(0, 4),
      Buffer.of(1)
    )
    if (key === undefined) throw new Error("the KEK does not open the first slot of the backup")
    const frames: Array<Buffer> = []
    for (let at = 12 + file.readUInt32BE(8); at < file.length; at += 5 + file.readUInt32BE(at)) {
      const envelope = file.subarray(at + 5, at + 5 + file.readUInt32BE(at))
      frames.push(
        decrypt(key, envelope.subarray(6, headerBytes), envelope.subarray(headerBytes, -16))
      )
    }
    return Buffer.concat(frames)
  }
}
