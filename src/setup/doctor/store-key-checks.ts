/** Checks that a node's key file opens its store. It runs in the store's probe, as the node's user. */
import { statSync } from 'node:fs';
import type { Finding } from '../../api/host/doctor.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { StoreSlot } from '../../blocker/index.ts';
import { checkStoreKey } from '../../daemon/open-store.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { quoted } from '../../terminal/text.ts';
import { isInStore } from '../local/store-key.ts';
import { restrictTo } from './ceph-checks.ts';
import { error, octal, remedyOf, sentence, warning } from './findings.ts';
import type { ProbeRequest } from './store-checks.ts';

const SLOT_COPIES = 2;
const EXPOSED = 'With the key, a reader of the store can decrypt all data.';

export async function checkKey({ config: { store, clusterId }, owner }: ProbeRequest): Promise<Finding[]> {
  let slots: StoreSlot[];
  try {
    slots = await checkStoreKey(store, clusterId);
  } catch (thrown) {
    const cause = ArchipelagoError.from(thrown, 'checking the key of the store');
    const reason = 'No process of the node can start. Those that are running continue.';
    return [error('store-key', sentence(cause.message), reason, remedyOf(cause, 'Check the key file.'))];
  }
  const file = keyFileOf(store);
  if (file === undefined) return [];
  const directory = store.kind === 'file' ? store.directory : undefined;
  return [...slots.flatMap(checkCopies), ...checkMode(file, owner), ...checkPlace(file, directory)];
}

function checkCopies({ id, intactCopies }: StoreSlot): Finding[] {
  if (intactCopies === SLOT_COPIES) return [];
  const repair = "Run `archipelago store-key add --key-file FILE` with the slot's key";
  return [
    warning(
      'store-key',
      `The key slot ${id} has ${intactCopies} of ${SLOT_COPIES} intact copies.`,
      'If the store loses all copies of all slots, no key opens it.',
      intactCopies > 0 ? `${repair}.` : `${repair}, and then \`archipelago store-key rm ${id}\`.`,
    ),
  ];
}

function checkMode(file: string, owner: ProbeRequest['owner']): Finding[] {
  const stat = statSync(file);
  if ((stat.mode & 0o006) === 0) return [];
  const finding = `The key file ${file} has the permissions ${octal(stat.mode)}, which open it to every user.`;
  return [warning('store-key', finding, EXPOSED, `Run \`${restrictTo(owner, file, stat)}\`.`)];
}

function checkPlace(file: string, storeDirectory: string | undefined): Finding[] {
  if (!isInStore(file, storeDirectory)) return [];
  const remedy = `Move ${quoted(file)} to a local disk, change store.keyFile, and replace the key.`;
  return [warning('store-key', `The key file ${file} is inside the store that it protects.`, EXPOSED, remedy)];
}
