/** `archipelago gc unprotect`. */
import type { Command } from 'commander';
import { forEachBounded, plural } from '../../base/index.ts';
import { addLeaf, type CliSession } from './leaf.ts';
import { listInPages } from './volume-pages.ts';

const RECOVERED = 'archipelago/recovered=true';
const PARALLEL = 8;

export function addUnprotect(gc: Command, session: CliSession): void {
  addLeaf(gc, session, {
    usage: 'unprotect',
    summary: 'End the protection that `gc adopt` gave to the snapshots of backups',
    details:
      'The cluster then removes each of them permanently once no backup uses it. ' +
      `\`volume ls --label ${RECOVERED}\` lists them. To keep one, first run \`volume protect\` on it, or rename it.`,
    examples: ['gc unprotect'],
    async run({ api }) {
      const snapshots = await listInPages(api, { label: RECOVERED, kind: 'snapshot', state: 'protected' });
      await forEachBounded(snapshots, PARALLEL, ({ id }) => api('unprotectVolume', { name: `id:${id}` }));
      const unprotected = snapshots.map(({ id, name }) => ({ id, name }));
      return { json: { unprotected }, text: `Unprotected ${plural(snapshots.length, 'snapshot')}.` };
    },
  });
}
