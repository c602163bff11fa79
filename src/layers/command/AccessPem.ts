/**
 * `sealog access pem`: converts an access file to PEM for generic TLS clients, such as a metrics scraper.
 *
 * One file holds everything that TLS needs: the client's key, the client's certificate, and the cluster's
 * certificate to trust. Proof: `test/e2e/Certificate.test.ts`.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as AccessFile from "../../domain/membership/access/AccessFile.ts"
import * as NodeKey from "../../domain/replication/peer/NodeKey.ts"
import { EndpointUnreachable } from "../../domain/server/api/Errors.ts"
import * as NodeTls from "../base/socket/NodeTls.ts"
import * as ClientTls from "../base/wire/ClientTls.ts"
import * as Endpoints from "../client/Endpoints.ts"
import * as NewFile from "../procedures/NewFile.ts"
import * as Client from "./Client.ts"
import { ofNewFile } from "./Failure.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"

export class PemFileFailure extends ofNewFile("PemFileFailure", "PEM") {}

/**
 * Fetches the cluster's certificate from the first node that answers. An impostor cannot supply a
 * certificate, because the handshake checks the fingerprint in the access file.
 */
const clusterCertificate = (file: AccessFile.AccessFile) => {
  const certificateAt = (endpoint: Endpoint.Endpoint) =>
    ClientTls.met(file, endpoint).pipe(
      Effect.map(({ certificate, socket }) => {
        socket.destroy()
        return certificate.toString()
      }),
      Effect.mapError(
        ({ message: cause }) =>
          new EndpointUnreachable({ endpoint: Endpoint.format(endpoint), cause })
      )
    )
  // With success and failure swapped, the first certificate ends the loop, and the failures are collected.
  const attempt = Effect.flip(
    Effect.forEach(file.endpoints, (at) => Effect.flip(certificateAt(at)))
  )
  const waitMillis = AccessFile.waitMillisAt(file, file.endpoints)
  return Endpoints.retryStart(attempt, waitMillis, { onWait: Client.reportWait })
}

export const command = Command.make(
  "pem",
  {
    access: Argument.String("FILE").pipe(
      Argument.withDescription("Access file created by `access add`")
    ),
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
      text: `wrote the key and the certificates to ${path}; the TLS server name of the nodes is ${serverName}`
    })
  })
).pipe(Command.withDescription("Convert an access file to PEM, for HTTPS clients"))
