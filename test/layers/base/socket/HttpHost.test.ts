/** Which host names in a request could belong to another site's page. */
import { expect, it } from "vitest"
import * as HttpHost from "../../../../src/layers/base/socket/HttpHost.ts"

it("isForeignName is true for every Host header except an IP address or localhost", () => {
  const own = ["localhost", "LOCALHOST:9464", "127.0.0.1:9464", "10.0.0.1:9090", "[::1]:9464"]
  for (const host of [...own, "[2001:db8::1]", "192.168.1.7", undefined]) {
    expect(HttpHost.isForeignName(host), host).toBe(false)
  }
  const foreign = ["evil.example", "evil.example:9464", "127.0.0.1.evil.example", "localhost.evil"]
  for (const host of [
    ...foreign,
    "",
    "1.2.3",
    "2130706433",
    "a:b:c",
    "[evil.example]",
    "127.0.0.1@evil"
  ]) {
    expect(HttpHost.isForeignName(host), host).toBe(true)
  }
})
