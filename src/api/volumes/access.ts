/** Operations on the grants that give NBD clients with a TLS certificate access to a volume. */
import { flag, volumeName } from '../fields.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { nameOnly } from './volumes.ts';

const clientName = (z: Zod) =>
  z
    .string()
    .regex(
      /^[A-Za-z0-9][A-Za-z0-9 ._@:-]{0,63}$/,
      "a client is the common name of its certificate, without 'CN=': " +
        '1 to 64 of A-Z a-z 0-9 . _ @ : - and spaces, starting with a letter or digit',
    );

export type GrantView = Infer<typeof grantView>;
const grantView = (z: Zod) =>
  z.object({
    client: z.string().describe("the common name in the client's certificate"),
    readOnly: z.boolean(),
    snapshots: z.boolean().describe('the client may also read all present and future snapshots of the volume'),
    volume: z.string().describe('the volume or snapshot that has the grant'),
    volumeId: z.string(),
  });

export type GrantChangeView = Infer<typeof grantChangeView>;
const grantChangeView = (z: Zod) =>
  grantView(z).extend({
    warnings: z.array(z.string()).describe('where the previous access may persist: on a node, or after a recovery'),
  });

export const accessOperations = {
  listAccess: {
    route: 'GET /v1/volumes/:name/access',
    summary: 'List the TLS clients that may access a volume or snapshot, including grants through its volume',
    role: 'reader',
    params: nameOnly,
    response: (z) => z.array(grantView(z)),
  },
  grantAccess: {
    route: 'POST /v1/volumes/:name/access',
    summary: "Give a TLS client access to a volume or snapshot, or replace the client's grant",
    role: 'admin',
    params: nameOnly,
    body: (z) =>
      z.strictObject({
        client: clientName(z),
        readOnly: flag(z, 'allow only reads'),
        snapshots: flag(z, 'also allow reading all present and future snapshots of the volume'),
      }),
    response: grantChangeView,
  },
  revokeAccess: {
    route: 'DELETE /v1/volumes/:name/access/:client',
    summary: "Revoke a TLS client's grant, and close the connections that depend on it",
    role: 'admin',
    params: (z) => z.strictObject({ name: volumeName(z), client: clientName(z) }),
    response: grantChangeView,
  },
} as const satisfies Operations;
