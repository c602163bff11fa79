/** The parts from which `ShortWay.test.ts` builds requests for one key, and what each part means. */

/**
 * `plain` parts take the short way, and an `unusual` part takes the router. A request with a `refused` part
 * never reaches the store.
 */
export type Kind = "plain" | "unusual" | "refused"

type Choices = Readonly<Record<Kind, ReadonlyArray<string>>>

export const writer = "a-token-of-one-program"
export const reader = "a-token-that-may-only-read"
export const hostName = "gateway.example"

const keys = (...names: ReadonlyArray<string>) => names.map((name) => `/v1/keys/${name}`)
const bearer = (token: string) => `Authorization: Bearer ${token}`
const putOf = (bytes: number) => `{"value":"${"v".repeat(bytes - 12)}"}`

/** The texts are Latin-1, one character for each byte. The first plain choice of a part is its default. */
const common = {
  path: {
    plain: [
      ...keys("a", "A/b", "/", "a//b/", ".", "a/../b", "a;b=c", "a+b", "a\\b", "*:@~", "%2F%2f"),
      ...keys("%25", "%252F", "%23%3F", "%00%20", "%C3%A9", "%C4%B0/x", "%41", "k".repeat(1_025)),
      // The store has an answer of its own for each of these.
      ...keys("missing", "large", "NotLeader", "LeaderLost", "AccessDenied", "SpaceLow"),
      ...keys("ValueCorrupted", "KeyTooLarge", "defect"),
      "http://localhost/v1/keys/a"
    ],
    unusual: [
      ...keys("a?", "a?base64=false", "YQ==?base64=true", "/".repeat(6_000)),
      ...["/V1/KEYS/a", "//v1//keys/a", "/v1/%6Beys/a"]
    ],
    refused: [
      ...keys("", "?", "%", "%FF", "%ED%A0%80", "a#b", "a?other=1"),
      ...["/v1/key/a", "/v2/keys/a", "/x/v1/keys/a", "http://other.example/v1/keys/a"]
    ]
  },
  host: {
    plain: ["Host: localhost", "hOsT: [::1]:7080", `Host: ${hostName.toUpperCase()}`],
    unusual: [],
    refused: ["Host: other.example", "Host: localhost.other.example", "Host: a:b"]
  },
  token: {
    plain: [
      bearer(writer),
      `AUTHORIZATION:  Bearer ${writer} `,
      `${bearer(writer)}\r\n${bearer("x")}`
    ],
    unusual: [`Authorization: bearer ${writer}`, bearer(` ${writer}`)],
    refused: [
      ...["", bearer(""), bearer(writer.slice(1)), bearer(`${writer} x`), bearer(`\t${writer}`)],
      ...[`Authorization: Basic  ${writer}`, `${bearer("x")}\r\n${bearer(writer)}`]
    ]
  },
  header: {
    plain: ["", "Origin: http://other.example", "Accept: text/plain", "Expect: 100-continue"],
    unusual: [
      ...["If-Match: *", 'If-Match: "8"', 'IF-NONE-MATCH: "7"', "If-None-Match: *"],
      `traceparent: 00-${"a".repeat(32)}-${"b".repeat(16)}-01`
    ],
    refused: []
  }
}

const withChoice = (choices: Choices, kind: Kind, text: string): Choices => ({
  ...choices,
  [kind]: [...choices[kind], text]
})

const get = {
  ...common,
  method: { plain: ["GET"], unusual: ["HEAD", "DELETE"], refused: ["POST", "OPTIONS"] },
  token: withChoice(common.token, "plain", bearer(reader)),
  type: { plain: ["", "Content-Type: text/plain"], unusual: [], refused: [] },
  body: { plain: ["", "ignored"], unusual: [], refused: [] },
  delivery: { plain: ["whole", "slow"], unusual: [], refused: [] }
}

const put = {
  ...common,
  method: { plain: ["PUT"], unusual: [], refused: ["POST", "PATCH"] },
  token: withChoice(common.token, "refused", bearer(reader)),
  type: {
    plain: ["Content-Type: application/json", "content-type: application/json; charset=utf-8"],
    unusual: ["", "Content-Type: Application/JSON"],
    refused: ["Content-Type: text/plain", "Content-Type: application/jsonl", "Content-Type:"]
  },
  body: {
    plain: [
      ...['{"value":"v"}', ' {"valueBase64":"/w=="}\n', '\xef\xbb\xbf{"value":"\xc3\xa9"}'],
      ...[`{"value":"","lease":"${"a".repeat(32)}"}`, '{"value":"v","ttlSeconds":5}'],
      putOf(65_536)
    ],
    unusual: [putOf(65_537)],
    refused: [
      ...["", "{", "null", "[]", "{}", '{"value":1}', '{"value":"\xff"}', '{"value":"\\ud800"}'],
      ...['{"value":"a","other":1}', '{"value":"a","value":"b"}', '{"valueBase64":"*"}'],
      ...['{"value":"a","valueBase64":""}', '{"value":"a","ttlSeconds":5,"expiresAt":5}'],
      ...['{"value":"a","lease":null}', "[".repeat(99), `[${"1,".repeat(9_000)}1]`]
    ]
  },
  delivery: { plain: ["whole", "slow"], unusual: ["chunked"], refused: ["cut"] }
}

export type Part = keyof typeof get
export type Request = Readonly<Record<Part, { readonly kind: Kind; readonly text: string }>>

export const tables: Readonly<Record<"get" | "put", Readonly<Record<Part, Choices>>>> = { get, put }
