/**
 * The tokens that authenticate programs to `sealog http`. Each line of the token file is `NAME TOKEN`, or
 * `NAME TOKEN read` for a read-only token.
 *
 * Tokens are kept as hashes and compared in constant time. Only an exact match is accepted. One invalid line
 * makes the whole file invalid.
 * Proof: `test/layers/http/Tokens.test.ts`.
 */
import { hash, randomBytes, timingSafeEqual } from "node:crypto"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as TextLines from "../../domain/base/bytes/TextLines.ts"
import * as PathText from "../base/runtime/PathText.ts"
import * as SecretFile from "../encryption/keys/SecretFile.ts"

export interface Token {
  readonly name: string
  readonly mayWrite: boolean
  readonly hash: Buffer
}

/** The minimum length of a token. In base64, 22 characters hold 16 random bytes. */
const lengthMin = 22
const fileBytesMax = 1 << 20

export class TokensUnusable extends Data.TaggedError("TokensUnusable")<{
  readonly path: string
  readonly detail: string
}> {
  override get message() {
    return `cannot use the token file ${this.path}: ${this.detail}`
  }
}

export const hashOf = (token: string): Buffer => hash("sha256", token, "buffer")

/** Generates a new random token. */
export const draw = (): string => randomBytes(32).toString("base64url")

export const make = (name: string, token: string, mayWrite = true): Token => ({
  name,
  mayWrite,
  hash: hashOf(token)
})

/** Parses a token file. An error includes the line number, but never the token. */
export function parse(text: string): Result.Result<ReadonlyArray<Token>, string> {
  const tokens: Array<Token> = []
  for (const [at, line] of text.split("\n").entries()) {
    const [name, token, right, ...others] = line.trim().split(/\s+/)
    if (name === undefined || name === "" || name.startsWith("#")) continue
    const failAtLine = (detail: string) => Result.fail(`line ${at + 1}: ${detail}`)
    if (token === undefined) return failAtLine("expected a token after the name")
    if (token.length < lengthMin)
      return failAtLine(`a token must have at least ${lengthMin} characters`)
    if (others.length > 0 || (right !== undefined && right !== "read")) {
      return failAtLine("only `read` may follow a token")
    }
    if (tokens.some((other) => other.name === name))
      return failAtLine(`the name ${name} is already in use`)
    tokens.push(make(name, token, right === undefined))
  }
  return tokens.length === 0 ? Result.fail("it contains no tokens") : Result.succeed(tokens)
}

const cures = { ...SecretFile.cures, tooLarge: "it is too large" }

export const read = (path: string): Effect.Effect<ReadonlyArray<Token>, TokensUnusable> => {
  const unusable = (detail: string) => new TokensUnusable({ path: PathText.of(path), detail })
  return SecretFile.read(path, fileBytesMax, (content) =>
    content.length > fileBytesMax
      ? Result.fail({ reason: "tooLarge" as const })
      : TextLines.decode(content).pipe(
          Result.mapError(({ message }) => message),
          Result.flatMap(parse),
          Result.mapError((detail) => ({ reason: "wrong" as const, detail }))
        )
  ).pipe(
    Effect.mapError(({ detail, reason }) =>
      unusable(reason === "wrong" ? (detail ?? "") : cures[reason])
    )
  )
}

/** Returns the known token that matches `candidate`, if any. */
export const find = (tokens: ReadonlyArray<Token>, candidate: string): Token | undefined => {
  const digest = hashOf(candidate)
  return tokens.filter((token) => timingSafeEqual(token.hash, digest))[0]
}
