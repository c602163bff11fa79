/** SPEC §15: the secrets that let the nodes of a cluster recognize each other, and what they prove. */
import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as Invitation from "../../../../src/domain/replication/peer/Invitation.ts"
import * as JoinSecret from "../../../../src/domain/replication/peer/JoinSecret.ts"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import * as SignedMessage from "../../../../src/domain/replication/peer/SignedMessage.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { describeTotalDecoder } from "../../base/bytes/Decoding.ts"

const secretFilledWith = (fill: number) => JoinSecret.make(Buffer.alloc(32, fill))
const publicOf = (key: JoinSecret.JoinKey | undefined) =>
  key === undefined ? undefined : NodeKey.publicOf(key)

describe("a join secret, which authenticates new nodes,", () => {
  it("parses from its text to the same signing key, and its seed buffer is zeroed when it is created", () => {
    const seed = Buffer.alloc(32, 7)
    const { key, text } = JoinSecret.make(seed)
    expect(seed.every((byte) => byte === 0)).toBe(true)
    expect(text).toMatch(/^[A-Za-z0-9_-]{48}$/)
    expect(publicOf(JoinSecret.parse(text))).toEqual(publicOf(key))
    expect(publicOf(secretFilledWith(8).key)).not.toEqual(publicOf(key))
  })

  it("is refused if a character is missing or wrong, or if it is a made-up passphrase", () => {
    const { text } = secretFilledWith(7)
    for (let at = 0; at < text.length; at++) {
      const other = text[at] === "A" ? "B" : "A"
      expect(JoinSecret.parse(`${text.slice(0, at)}${other}${text.slice(at + 1)}`)).toBeUndefined()
    }
    for (const typed of [
      "",
      text.slice(1),
      `${text}A`,
      "correct horse battery staple",
      "A".repeat(48)
    ]) {
      expect(JoinSecret.parse(typed)).toBeUndefined()
    }
  })

  it("is read from a file despite white space, a byte order mark or UTF-16", () => {
    const { key, text } = secretFilledWith(7)
    const saved = [
      `${text}\n`,
      `\ufeff${text}\r\n`,
      `  "${text}"  \n\n`,
      Buffer.from(`\ufeff${text}\r\n`, "utf16le")
    ]
    for (const content of saved) {
      expect(publicOf(JoinSecret.parseFile(Buffer.from(content as string)))).toEqual(publicOf(key))
    }
    expect(JoinSecret.parseFile(Buffer.from(`${text}\n${text}\n`))).toBeUndefined()
  })
})

describe("an invitation", () => {
  const { pin } = identityOf(2)
  const { text } = secretFilledWith(7)

  it("is formatted without white space, and parses back to the same address and pin", () => {
    for (const address of [
      { host: "n1.example", port: 7170 },
      { host: "::1", port: 1 }
    ]) {
      const written = Invitation.format(address, pin, text)
      expect(written).not.toMatch(/\s/)
      expect(Invitation.parse(written)).toMatchObject({ address, pin })
    }
  })

  it("fails to parse if its text is truncated, has an extra part or names port 0", () => {
    const written = Invitation.format({ host: "h", port: 1 }, pin, text)
    const wrong = [
      written.slice(0, -1),
      written.slice(5),
      `${written}/x`,
      "h:1",
      `h:0/${pin}/${text}`
    ]
    for (const typed of wrong) expect(Invitation.parse(typed)).toBeUndefined()
  })
})

const place: SignedMessage.Place = {
  direction: "introduction",
  binding: Buffer.alloc(32, 1),
  pin: identityOf(1).pin
}
const said = Buffer.from("hello")

describe("a message signed with a join secret", () => {
  it("fails verification if the connection, the direction, the node's pin, the content or the signer differs", () => {
    const proven = SignedMessage.by(secretFilledWith(7).key, place, said)
    expect(SignedMessage.isGood(proven, place)).toBe(true)
    const others: ReadonlyArray<Partial<SignedMessage.Place>> = [
      { direction: "answer" },
      { binding: Buffer.alloc(32, 2) },
      { pin: identityOf(2).pin }
    ]
    for (const other of others)
      expect(SignedMessage.isGood(proven, { ...place, ...other })).toBe(false)
    expect(SignedMessage.isGood({ ...proven, said: Buffer.from("hullo") }, place)).toBe(false)
    const { by } = SignedMessage.by(secretFilledWith(8).key, place, said).signature
    const claimed = { ...proven, signature: { ...proven.signature, by } }
    expect(SignedMessage.isGood(claimed, place)).toBe(false)
  })

  it("round-trips through its encoding", () => {
    const proven = SignedMessage.by(secretFilledWith(7).key, place, said)
    expect(Result.getOrThrow(SignedMessage.decode(SignedMessage.encode(proven)))).toEqual(proven)
  })
})

describeTotalDecoder("message signed with a join secret", {
  decode: SignedMessage.decode,
  encode: SignedMessage.encode,
  valid: [Buffer.alloc(0), said].map((words) =>
    SignedMessage.encode(SignedMessage.by(secretFilledWith(7).key, place, words))
  ),
  failures: ["Malformed"]
})
