import { expect, it } from "@effect/vitest"
import * as Pkcs11Uri from "../../../src/domain/encryption/Pkcs11Uri.ts"

it("parsing a PKCS#11 URI (RFC 7512) returns the module, token, key object and PIN file that it names", () => {
  const module = "/usr/lib/softhsm/libsofthsm2.so"
  expect(
    Pkcs11Uri.parse(
      `pkcs11:token=My%20token;object=kek?module-path=${module}&pin-source=file:/etc/sealog/pin`
    )
  ).toEqual({ module, token: "My token", object: "kek", pinFile: "/etc/sealog/pin" })
  expect(Pkcs11Uri.parse(`pkcs11:object=kek;type=secret-key?module-path=${module}`)).toEqual({
    ...{ module, object: "kek", token: undefined, pinFile: undefined }
  })
})

it("parsing a PKCS#11 URI fails if the URI is malformed, or names no module or no key object", () => {
  for (const text of [
    ...["", "pkcs11:", "pkcs11:object=kek", "pkcs11:token=t?module-path=/m"],
    ...["pkcs11:object=%zz?module-path=/m", "file:/etc/kek", "pkcs11:object=?module-path=/m"]
  ]) {
    expect(Pkcs11Uri.parse(text)).toBeUndefined()
  }
})
