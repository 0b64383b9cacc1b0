/** Whether a volume has one writer or many. */
import type { Infer, Operations, Zod } from '../operation.ts';
import { nameOnly, volumeView, writerSetting } from './volumes.ts';

export type WritersView = Infer<typeof writersView>;
const writersView = (z: Zod) =>
  volumeView(z).extend({
    writers: writerSetting(z),
    enforced: z.boolean().describe('a second writer is refused: false with `many`, a shared open, or below level 8'),
    warnings: z.array(z.string()),
  });

export const writerOperations = {
  volumeWriters: {
    route: 'GET /v1/volumes/:name/writers',
    summary: 'Show whether several clients may write to a volume',
    role: 'reader',
    params: nameOnly,
    response: writersView,
  },
  setVolumeWriters: {
    route: 'POST /v1/volumes/:name/writers',
    summary: 'Allow one writer or many; a client that was refused stays refused',
    role: 'operator',
    params: nameOnly,
    body: (z) => z.strictObject({ writers: writerSetting(z) }),
    response: writersView,
  },
} as const satisfies Operations;
