/** The key slots of an encrypted store. */
import type { Infer, Operations, Zod } from './operation.ts';

const KEY_SLOT_ID = /^[0-9a-f]{16}$/;
/** The base64 encoding of the largest key file. */
const MAX_KEY_CHARACTERS = 21_848;

export type StoreKeysView = Infer<typeof storeKeysView>;
const storeKeysView = (z: Zod) =>
  z.object({
    slots: z.array(
      z.object({
        id: z.string(),
        intactCopies: z.number().describe('2 unless the slot is damaged'),
        nodes: z.array(z.string()).describe('the nodes whose key file opens the slot now'),
      }),
    ),
    problems: z
      .array(z.object({ node: z.string(), problem: z.string() }))
      .describe('the nodes that do not respond, or whose key file opens no slot'),
  });

export const storeKeyOperations = {
  listStoreKeys: {
    route: 'GET /v1/store-keys',
    summary: "List the key slots of an encrypted store, and test each node's key file against them",
    response: storeKeysView,
  },
  addStoreKey: {
    route: 'POST /v1/store-keys',
    summary: 'Add a key slot; if the key has one already, repair that',
    body: (z) =>
      z.strictObject({ key: z.base64().max(MAX_KEY_CHARACTERS).describe('the content of a key file, in base64') }),
    response: (z) =>
      z.object({
        id: z.string(),
        created: z.boolean().describe('false if the key had a slot'),
        warnings: z.array(z.string()),
      }),
  },
  removeStoreKey: {
    route: 'DELETE /v1/store-keys/:id',
    summary: 'Remove a key slot, once every node has shown that it uses another',
    params: (z) => z.object({ id: z.string().regex(KEY_SLOT_ID, 'must be 16 hexadecimal digits') }),
    response: (z) => z.object({ id: z.string() }),
  },
} as const satisfies Operations;
