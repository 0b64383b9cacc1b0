/** The creation of a backup target, and the change of its key. */

import type { Infer, Operations, Zod } from '../operation.ts';
import { targetFields } from './backups.ts';

export type InitializedTarget = Infer<typeof initializedTarget>;
const initializedTarget = (z: Zod) =>
  z.object({
    id: z.string(),
    encrypted: z.boolean(),
    created: z.boolean().describe('false if the target existed'),
    repaired: z.array(z.string()).describe('the files that were rewritten from their copies'),
    warnings: z.array(z.string()),
  });

export type KeyChange = Infer<typeof keyChange>;
const keyChange = (z: Zod) => z.object({ id: z.string(), warnings: z.array(z.string()) });

export const backupTargetOperations = {
  initBackupTarget: {
    route: 'POST /v1/backups/init',
    summary: 'Create a backup target, encrypted if there is a key file; an existing one keeps its id and key',
    body: (z) => targetFields(z).pick({ target: true, keyFile: true }).strict(),
    response: initializedTarget,
  },
  changeBackupKey: {
    route: 'POST /v1/backups/change-key',
    summary: 'Change the key of an encrypted backup target, without rewriting its data',
    body(z) {
      const { target, keyFile } = targetFields(z).shape;
      return z.strictObject({ target, keyFile: keyFile.unwrap(), newKeyFile: keyFile.unwrap() });
    },
    response: keyChange,
  },
} as const satisfies Operations;
