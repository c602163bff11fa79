/**
 * `sealog access pem`: an access file for programs that know nothing of Sealog, such as a scraper of
 * metrics.
 *
 * One file has all that TLS asks for: the key of the client, its certificate, and that of the cluster,
 * which is to be trusted. Proof: `test/e2e/Certificate.test.ts`.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type { AccessFile } from "../../domain/access/AccessFile.ts"
import { EndpointUnreachable } from "../../domain/api/Errors.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import * as NewFile from "../operations/NewFile.ts"
import * as SystemReason from "../operations/SystemReason.ts"
import * as NodeTls from "../socket/NodeTls.ts"
import * as ClientTls from "../wire/ClientTls.ts"
import * as Client from "./Client.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"

export class PemFileFailure extends Data.TaggedError("PemFileFailure")<{
  readonly path: string
  readonly cause: Error
}> {
  override get message() {
    return `nothing could be written to ${this.path}, which must not exist: ${SystemReason.of(this.cause)}`
  }
}

/** A node may take this long to show its certificate. */
const handshakeMillisMax = 3_000

/** Of the first node that shows it; it is signed by a key that only the members have. */
const clusterCertificate = ({ endpoints, ...credentials }: AccessFile) => {
  const shownAt = (endpoint: Endpoint.Endpoint) =>
    ClientTls.met(credentials, endpoint).pipe(
      Effect.map(({ certificate, socket }) => {
        socket.destroy()
        return certificate.toString()
      }),
      Effect.timeout(handshakeMillisMax),
      Effect.mapError(
        ({ message: cause }) =>
          new EndpointUnreachable({ endpoint: Endpoint.format(endpoint), cause })
      )
    )
  return Effect.firstSuccessOf(endpoints.map(shownAt))
}

export const command = Command.make(
  "pem",
  {
    access: Argument.String("FILE").pipe(Argument.withDescription("What `access add` has written")),
    out: Flags.newFile
  },
  Effect.fnUntraced(function* ({ access, out: path }) {
    const file = yield* Client.read(access)
    const certificate = yield* clusterCertificate(file)
    const { cert, key } = NodeTls.contextOptionsOf(NodeTls.shownOf(file.key))
    const pem = Buffer.from([key, cert, certificate].join(""))
    yield* Effect.mapError(
      NewFile.write(path, (write) => write(pem)),
      (cause) => new PemFileFailure({ path, cause })
    )
    const serverName = NodeKey.hostNameOf(file.fingerprint)
    yield* Output.answer({
      json: { out: path, serverName },
      text: `${path} has the key and the certificates; the nodes are known by the name ${serverName}`
    })
  })
).pipe(Command.withDescription("Write an access file as PEM, for programs that speak HTTPS"))
