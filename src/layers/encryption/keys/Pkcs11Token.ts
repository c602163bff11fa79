/**
 * Uses a non-extractable key in a hardware token, through the vendor's PKCS#11 library.
 *
 * The token computes a single HMAC, and the result is the KEK (SPEC §4). A key generated here can never be
 * read from the token, and the PIN is never left in a buffer.
 * Proof: `test/layers/encryption/keys/KekProviderPkcs11.test.ts`.
 */
import { createRequire } from "node:module"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as TextLines from "../../../domain/base/bytes/TextLines.ts"
import { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import type { Pkcs11Key } from "../../../domain/encryption/Pkcs11Uri.ts"
import * as PathText from "../../base/runtime/PathText.ts"
import * as SecretFile from "./SecretFile.ts"

type Unusable = Pick<KekUnavailable, "reason" | "detail" | "advice" | "isTemporary">
type Handle = Buffer
interface Attribute {
  readonly type: number
  readonly value?: number | string | boolean
}

/** The parts of `pkcs11js` that are used here. The package is optional: only users of a token install it. */
interface Library {
  readonly load: (module: string) => void
  readonly C_Initialize: () => void
  readonly C_Finalize: () => void
  readonly C_GetSlotList: (withToken: boolean) => ReadonlyArray<Handle>
  readonly C_GetTokenInfo: (slot: Handle) => { readonly label: string }
  readonly C_OpenSession: (slot: Handle, flags: number) => Handle
  readonly C_Login: (session: Handle, user: number, pin: string) => void
  readonly C_FindObjectsInit: (session: Handle, template: ReadonlyArray<Attribute>) => void
  readonly C_FindObjects: (session: Handle, countMax: number) => ReadonlyArray<Handle>
  readonly C_FindObjectsFinal: (session: Handle) => void
  readonly C_GenerateKey: (
    session: Handle,
    mechanism: { readonly mechanism: number; readonly parameter: null },
    template: ReadonlyArray<Attribute>
  ) => Handle
  readonly C_SignInit: (
    session: Handle,
    mechanism: { readonly mechanism: number; readonly parameter: null },
    key: Handle
  ) => void
  readonly C_Sign: (session: Handle, data: Buffer, signature: Buffer) => Buffer
}
type Package = { readonly PKCS11: new () => Library } & Readonly<Record<string, number>>

const use = Buffer.from("sealog/kek")
const pinBytesMax = 256

/** An open session with the token, logged in if there is a PIN. */
interface Session {
  readonly constants: Package
  readonly library: Library
  readonly session: Handle
}

const unusable = (reason: Unusable["reason"], detail: string): Unusable => ({ reason, detail })

const loadPackage = (): Result.Result<Package, Unusable> =>
  Result.try({
    try: () => createRequire(import.meta.url)("pkcs11js") as Package,
    catch: (cause) => {
      const [reason = ""] = detailOf(cause).split("\n")
      return unusable(
        "unreachable",
        reason.includes("Cannot find module 'pkcs11js'")
          ? "the package pkcs11js is not installed"
          : `the package pkcs11js is installed, but does not load (${reason}); allow its install script, and compile it with \`npm rebuild pkcs11js\``
      )
    }
  })

/** A PIN can look like any file name, so only a path with a directory is quoted. */
const nameOfPinFile = (path: string): string =>
  path.includes("/") ? PathText.of(path) : "the file that `pin-source` names"

const readPin = (path: string | undefined): Effect.Effect<string, Unusable> =>
  path === undefined
    ? Effect.succeed("")
    : SecretFile.read<string, never>(path, pinBytesMax, decodePin).pipe(
        Effect.mapError(
          ({ detail, reason }): Unusable => ({
            reason,
            detail: `cannot use the PIN in ${nameOfPinFile(path)}${detail ? ` (${detail})` : ""}`,
            advice:
              reason === "tooOpen"
                ? `${SecretFile.cures.tooOpen}. If they might have read the PIN, change the PIN`
                : "`pin-source` must name a file that holds the PIN, and that this user can read"
          })
        )
      )

/** Decodes the PIN file's text. Rejects an empty PIN, because failed logins can lock the token. */
const decodePin = (content: Buffer): Result.Result<string, SecretFile.Unusable<never>> => {
  const text = TextLines.decode(content)
  if (Result.isFailure(text))
    return Result.fail({ reason: "unreadable", detail: text.failure.message })
  const pin = text.success.trim()
  return pin === ""
    ? Result.fail({ reason: "unreadable", detail: "the file is empty" })
    : Result.succeed(pin)
}

function detailOf(cause: unknown): string {
  const message = cause instanceof Error ? cause.message : String(cause)
  return message.includes("CKR_PIN_INCORRECT")
    ? `the PIN is wrong (${message}), and repeated attempts can lock the token`
    : message
}

/** The errors with which a library reports that it cannot reach its device. */
const awayPattern = /CKR_(DEVICE_ERROR|DEVICE_REMOVED|TOKEN_NOT_PRESENT)/

/** Runs `body` in a session, then closes the token. Each call to the library blocks this thread. */
const withSession = <A>(
  { module, pinFile, token }: Pkcs11Key,
  body: (session: Session) => Result.Result<A, Unusable>
): Effect.Effect<A, Unusable> =>
  Effect.gen(function* () {
    const constants = yield* Effect.fromResult(loadPackage())
    const pin = yield* readPin(pinFile)
    // Any failed login might count as a wrong PIN, so it is never temporary.
    let isLoggingIn = false
    const result = Result.try({
      try: () => {
        const library = new constants.PKCS11()
        library.load(module)
        library.C_Initialize()
        try {
          const slot = library
            .C_GetSlotList(true)
            .find((candidate) => token === undefined || labelOf(library, candidate) === token)
          if (slot === undefined)
            return Result.fail<Unusable>({
              reason: "missing",
              detail: `found no token ${token ?? "at all"}`,
              advice: "check that the token is connected, and that this user may access it",
              isTemporary: true
            })
          const flags = constants.CKF_SERIAL_SESSION! | constants.CKF_RW_SESSION!
          const session = library.C_OpenSession(slot, flags)
          isLoggingIn = true
          if (pin !== "") library.C_Login(session, constants.CKU_USER!, pin)
          isLoggingIn = false
          return body({ constants, library, session })
        } finally {
          library.C_Finalize()
        }
      },
      catch: (cause): Unusable => {
        const detail = detailOf(cause)
        return {
          reason: "unreachable",
          detail,
          isTemporary: !isLoggingIn && awayPattern.test(detail)
        }
      }
    })
    return yield* Effect.fromResult(Result.flatMap(result, (answer) => answer))
  })

const labelOf = (library: Library, slot: Handle): string =>
  library.C_GetTokenInfo(slot).label.replace(/[\s\0]+$/, "")

const findKeys = (
  { constants, library, session }: Session,
  label: string
): ReadonlyArray<Handle> => {
  library.C_FindObjectsInit(session, [
    { type: constants.CKA_CLASS!, value: constants.CKO_SECRET_KEY! },
    { type: constants.CKA_LABEL!, value: label }
  ])
  const keys = library.C_FindObjects(session, 2)
  library.C_FindObjectsFinal(session)
  return keys
}

/** Derives the 32-byte KEK: the token uses its secret key to compute the HMAC of a fixed string. */
export const kekOf = (key: Pkcs11Key): Effect.Effect<Uint8Array, Unusable> =>
  withSession(key, (tokenSession) => {
    const keys = findKeys(tokenSession, key.object)
    const [only] = keys
    if (only === undefined || keys.length > 1) {
      const count = keys.length === 0 ? "no key" : "more than one key"
      return Result.fail(unusable("missing", `the token has ${count} named ${key.object}`))
    }
    const { constants, library, session } = tokenSession
    library.C_SignInit(session, { mechanism: constants.CKM_SHA256_HMAC!, parameter: null }, only)
    const kek = library.C_Sign(session, use, Buffer.alloc(32))
    const copy = new Uint8Array(kek)
    kek.fill(0)
    return Result.succeed(copy)
  })

/** Generates a non-extractable key in the token. Fails if a key named `key.object` already exists there. */
export const generate = (key: Pkcs11Key): Effect.Effect<void, Unusable> =>
  withSession(key, (tokenSession) => {
    if (findKeys(tokenSession, key.object).length > 0) {
      return Result.fail(unusable("unreachable", `the token already has a key named ${key.object}`))
    }
    const { constants: is, library, session } = tokenSession
    const mechanism = { mechanism: is.CKM_GENERIC_SECRET_KEY_GEN!, parameter: null }
    library.C_GenerateKey(session, mechanism, [
      { type: is.CKA_CLASS!, value: is.CKO_SECRET_KEY! },
      { type: is.CKA_KEY_TYPE!, value: is.CKK_GENERIC_SECRET! },
      { type: is.CKA_VALUE_LEN!, value: 32 },
      { type: is.CKA_LABEL!, value: key.object },
      { type: is.CKA_TOKEN!, value: true },
      { type: is.CKA_PRIVATE!, value: true },
      { type: is.CKA_SIGN!, value: true },
      { type: is.CKA_SENSITIVE!, value: true },
      { type: is.CKA_EXTRACTABLE!, value: false }
    ])
    return Result.succeed(undefined)
  })

/** Returns the description of the KEK source that appears in messages. */
export const sourceOf = ({ object, token }: Pkcs11Key): string =>
  `key ${object} of the PKCS#11 token${token === undefined ? "" : ` ${token}`}`

export const failure = (key: Pkcs11Key) => (problem: Unusable) =>
  new KekUnavailable({ source: sourceOf(key), ...problem })
