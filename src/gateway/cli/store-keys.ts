/** `archipelago store-key …`: the keys of an encrypted store. */

import { existsSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { type Command, Option } from 'commander';
import type { AdminRequest } from '../../api/client/client.ts';
import type { StoreKeysView } from '../../api/store-keys.ts';
import { ArchipelagoError, isInsideDirectory, readSmallInput } from '../../base/index.ts';
import { loadKeyFile, MAX_KEY_FILE_BYTES, parseKey } from '../../crypto/key-file.ts';
import { table, warn } from '../../terminal/output.ts';
import { visible } from '../../terminal/text.ts';
import { addGroup, addLeaf, type CliSession } from './leaf.ts';

const SLOT_COPIES = 2;
const NEXT_STEPS =
  'Keep a copy of the key on another machine. Then copy it over the key file of each node, and remove the old slot:\n' +
  '  archipelago store-key ls\n' +
  '  archipelago store-key rm SLOT';

export function addStoreKeyCommands(program: Command, session: CliSession): void {
  const group = addGroup(program, 'store-key', 'List and replace the keys of an encrypted store');
  addLeaf(group, session, {
    usage: 'ls',
    summary: 'List the key slots, and the nodes that use each',
    details:
      'Each node reads its key file again. The exit status is 1 if a node does not respond, its key opens no slot, ' +
      'or a slot is damaged. See docs/guides/encryption.md.',
    examples: ['store-key ls', 'store-key ls --json'],
    async run({ api }) {
      const view = await api('listStoreKeys');
      const problems = problemsOf(view);
      const text = [slotTable(view), ...(problems.length > 0 ? ['', ...problems] : [])].join('\n');
      return { json: view, text, exitStatus: problems.length > 0 ? 1 : 0 };
    },
  });
  addLeaf<{ keyFile: string }>(group, session, {
    usage: 'add',
    summary: 'Let another key open the store',
    details:
      'No data is rewritten, and the other keys keep working. If the key has a slot already, the command only ' +
      'repairs that slot.',
    options: [new Option('--key-file <file>', 'file with the new key, or - for standard input').makeOptionMandatory()],
    examples: ['store-key add --key-file new.key'],
    async run({ options, api }) {
      const content = await readKey(options.keyFile);
      await refuseKeyInStore(options.keyFile, api);
      const slot = await api('addStoreKey', { body: { key: content.toString('base64') } });
      warn(slot.warnings);
      const text = slot.created
        ? `Added the key slot ${slot.id}.\n${NEXT_STEPS}`
        : `The key already has the slot ${slot.id}, and both copies of it are intact now.`;
      return { json: slot, text };
    },
  });
  addLeaf(group, session, {
    usage: 'rm <slot>',
    summary: 'Remove a key slot, so that its key no longer opens the store',
    details:
      'It is refused while the key file of a node opens the slot or opens none, and while a node does not respond. ' +
      'The old key still opens everything together with a copy of its slot, as in a snapshot of the store.',
    examples: ['store-key rm 0d07427b534d588d'],
    async run({ args, api }) {
      const removed = await api('removeStoreKey', { id: args[0]! });
      return { json: removed, text: `Removed the key slot ${removed.id}.` };
    },
  });
}

/** The node gets only the content of the file. The status needs no quorum. */
async function refuseKeyInStore(file: string, api: AdminRequest): Promise<void> {
  const { location } = (await api('clusterStatus')).store;
  if (file === '-' || !isAbsolute(location) || !existsSync(location) || !isInsideDirectory(file, location)) return;
  throw new ArchipelagoError('invalid-argument', `the key file ${file} is inside the store that it protects`, {
    hint: 'keep it on a local disk of each host, and replace a key that has been in the store',
  });
}

async function readKey(file: string): Promise<Buffer> {
  if (file !== '-') return (await loadKeyFile(file)).content;
  const what = 'the key on standard input';
  const content = await readSmallInput(process.stdin, { what, maxBytes: MAX_KEY_FILE_BYTES });
  // It throws for an empty key.
  parseKey(content, what);
  return content;
}

function slotTable({ slots }: StoreKeysView): string {
  const state = (copies: number) => (copies === SLOT_COPIES ? 'intact' : copies === 0 ? 'lost' : 'damaged');
  const cells = slots.map(({ id, intactCopies, nodes }) => [id, state(intactCopies), nodes.join(', ') || '-']);
  return table(['SLOT', 'STATE', 'USED BY'], cells);
}

function problemsOf({ slots, problems }: StoreKeysView): string[] {
  const damage = slots.flatMap(({ id, intactCopies }) => {
    if (intactCopies === SLOT_COPIES) return [];
    return intactCopies === 0
      ? `Slot ${id} has no intact copy. Add its key again, and remove this slot.`
      : `Slot ${id} has lost a copy. Repair it with \`archipelago store-key add\` and its key.`;
  });
  return [...problems.map(({ node, problem }) => visible(`${node}: ${problem}`)), ...damage];
}
