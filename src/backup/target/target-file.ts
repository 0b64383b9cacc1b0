/** The file that identifies a target. It never changes, and holds no key. */
import { ArchipelagoError, EMPTY } from '../../base/index.ts';
import { CIPHER } from '../../crypto/cipher.ts';
import { FORMAT_VERSION, INCOMPLETE, listNames, parseVersioned } from './format.ts';
import type { Transport } from './transport.ts';

export const TARGET_FILE = 'archipelago-backups.json';
const MAX_FILE_BYTES = 64 * 1024;
const ENCRYPTED_VERSION = 2;
/** `init-ROUND-KIND.ID` */
const VOTE = /^init-(\d+)-((?:plain|encrypted)\.[0-9a-f]{16})$/;
const MAX_ROUNDS = 100;

export interface TargetFile {
  readonly id: string;
  readonly isEncrypted: boolean;
}

export function encodeTargetFile({ id, isEncrypted }: TargetFile): string {
  return JSON.stringify(
    isEncrypted ? { version: ENCRYPTED_VERSION, id, encryption: CIPHER } : { version: FORMAT_VERSION, id },
  );
}

/** Throws if the target has a newer format. */
export async function readTargetFile(transport: Transport): Promise<TargetFile | 'missing' | 'damaged'> {
  const content = await transport.read(TARGET_FILE, MAX_FILE_BYTES);
  if (content === null) return 'missing';
  const { version, id, encryption } =
    parseVersioned(content.toString(), `${transport.name}/${TARGET_FILE}`, ENCRYPTED_VERSION) ?? {};
  const isEncrypted = version === ENCRYPTED_VERSION;
  return typeof id === 'string' && encryption === (isEncrypted ? CIPHER : undefined) ? { id, isEncrypted } : 'damaged';
}

/** Explains why the file of a target without encrypted content is unusable. */
export async function refusePlainTargetFile(transport: Transport): Promise<never> {
  const what = `${transport.name}/${TARGET_FILE}`;
  // For a plain target, version 2 is a newer one.
  parseVersioned(String(await transport.read(TARGET_FILE, MAX_FILE_BYTES)), what);
  throw new ArchipelagoError('corrupt', `${what} is damaged`, {
    hint: `correct it; in a plain target it contains ${encodeTargetFile({ id: 'ID', isEncrypted: false })}`,
  });
}

export async function writeTargetFile(transport: Transport, file: TargetFile): Promise<void> {
  await transport.write(TARGET_FILE, Buffer.from(`${encodeTargetFile(file)}\n`));
  await transport.sync('');
}

/** Creates the file unless it exists. Concurrent callers all write the same one of their proposals. */
export async function createTargetFile(transport: Transport, proposal: TargetFile): Promise<void> {
  const [kind, id] = (await agree(transport, `${proposal.isEncrypted ? 'encrypted' : 'plain'}.${proposal.id}`)).split(
    '.',
  );
  // Votes are removed only once the file exists. If it is still missing, the agreement has seen all of them.
  if ((await readTargetFile(transport)) === 'missing')
    await writeTargetFile(transport, { id: id!, isEncrypted: kind === 'encrypted' });
  else await transport.sync('');
  // A vote that stays behind has no effect.
  await Promise.allSettled((await readVotes(transport)).map(({ key }) => transport.remove(key)));
}

/**
 * Consensus without locks or conditional writes. In each round, a process adopts a value that has a vote in that
 * round, if there is one, and votes. It has won if the previous round then has no other value: a process that adds one
 * later finds this vote in its next round, and adopts it.
 */
async function agree(transport: Transport, proposal: string): Promise<string> {
  let value = proposal;
  let votes = await readVotes(transport);
  const valuesOf = (round: number) => votes.filter((vote) => vote.round === round).map((vote) => vote.value);
  for (let round = 1; round <= MAX_ROUNDS; round++) {
    value = valuesOf(round)[0] ?? value;
    await transport.write(`${INCOMPLETE}/init-${round}-${value}`, EMPTY);
    votes = await readVotes(transport);
    if (round > 1 && valuesOf(round - 1).every((other) => other === value)) return value;
    // The extra request lets the smallest value get ahead.
    if (valuesOf(round)[0] !== value) votes = await readVotes(transport);
  }
  throw new ArchipelagoError('conflict', `other processes are initializing ${transport.name}`, { hint: 'try again' });
}

async function readVotes(transport: Transport) {
  return (await listNames(transport, INCOMPLETE)).flatMap((name) => {
    const [, round, value] = VOTE.exec(name) ?? [];
    return value === undefined ? [] : [{ key: `${INCOMPLETE}/${name}`, round: Number(round), value }];
  });
}
