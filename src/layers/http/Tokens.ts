/**
 * The tokens by which programs are known to `sealog http`: a line for each, `NAME TOKEN`, with `read` behind
 * those that may only read.
 *
 * They are kept as their hashes, and compared in a time that tells nothing. What must never happen: a token
 * that is accepted by a part of it, or a line that is silently left out. Proof:
 * `test/layers/http/Tokens.test.ts`.
 */
import { createHash, randomBytes, timingSafeEqual } from "node:crypto"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as SavedText from "../../domain/bytes/SavedText.ts"
import * as SecretFile from "../encryption/SecretFile.ts"

export interface Token {
  readonly name: string
  readonly mayWrite: boolean
  readonly hash: Buffer
}

/** As many characters as 16 random bytes have in base64. */
const lengthMin = 22
const fileBytesMax = 1 << 20

export class TokensUnusable extends Data.TaggedError("TokensUnusable")<{
  readonly path: string
  readonly detail: string
}> {
  override get message() {
    return `the file of tokens ${this.path} cannot be used: ${this.detail}`
  }
}

export const hashOf = (token: string): Buffer => createHash("sha256").update(token).digest()

/** A new one, for whoever has none yet. */
export const draw = (): string => randomBytes(32).toString("base64url")

export const make = (name: string, token: string, mayWrite = true): Token => ({
  name,
  mayWrite,
  hash: hashOf(token)
})

/** What is wrong with a line is told without its token. */
export function parse(text: string): Result.Result<ReadonlyArray<Token>, string> {
  const tokens: Array<Token> = []
  for (const [at, line] of text.split("\n").entries()) {
    const [name, token, right, ...others] = line.trim().split(/\s+/)
    if (name === undefined || name === "" || name.startsWith("#")) continue
    const wrong = (detail: string) => Result.fail(`line ${at + 1}: ${detail}`)
    if (token === undefined) return wrong("a name has a token behind it")
    if (token.length < lengthMin) return wrong(`a token has ${lengthMin} characters at least`)
    if (others.length > 0 || (right !== undefined && right !== "read")) {
      return wrong("behind a token may be `read`, and nothing else")
    }
    if (tokens.some((other) => other.name === name)) return wrong(`${name} is there already`)
    tokens.push(make(name, token, right === undefined))
  }
  return tokens.length === 0 ? Result.fail("it has no token") : Result.succeed(tokens)
}

export const read = (path: string): Effect.Effect<ReadonlyArray<Token>, TokensUnusable> => {
  const unusable = (detail: string) => new TokensUnusable({ path, detail })
  return SecretFile.read(path, fileBytesMax, (content) =>
    content.length > fileBytesMax
      ? Result.fail({ reason: "tooLarge" as const })
      : SavedText.decode(content).pipe(
          Result.mapError(({ message }) => message),
          Result.flatMap(parse),
          Result.mapError((detail) => ({ reason: "wrong" as const, detail }))
        )
  ).pipe(
    Effect.mapBoth({
      onFailure: ({ detail, reason }) =>
        unusable(
          reason === "wrong"
            ? (detail ?? "")
            : { ...SecretFile.cures, unreadable: "it cannot be read", tooLarge: "it is too large" }[
                reason
              ]
        ),
      onSuccess: ({ value }) => value
    })
  )
}

/** Whose it is. */
export const find = (tokens: ReadonlyArray<Token>, shown: string): Token | undefined => {
  const hash = hashOf(shown)
  return tokens.filter((token) => timingSafeEqual(token.hash, hash))[0]
}
