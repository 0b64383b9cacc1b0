/** Decides who pays for a posted block. */
import type { TableEntry } from '../../../mapper/index.ts';
import type { Refused } from '../../calls.ts';
import { hasRecord } from '../../pending/records.ts';
import { type PostedRecord, postedOf } from '../../posted-codec.ts';
import { refusal } from '../results.ts';
import type { Step } from '../step.ts';
import { keysOfTags, readPending } from './pending-steps.ts';

type Charge = Pick<PostedRecord, 'isCounted' | 'payer'>;

export const NO_CHARGE: Charge = { isCounted: false, payer: undefined };
const OWN_ACCOUNT: Charge = { isCounted: true, payer: undefined };

export const hasPayer = ({ isCounted, payer }: Charge): boolean => isCounted || payer !== undefined;

/** Returns the keys of the uploads that pay or wait for the blocks of these entries. */
export function payerKeys(entries: readonly (TableEntry | null)[]): Uint8Array[] {
  const records = entries.flatMap((entry) => postedOf(entry) ?? []);
  return keysOfTags(records.flatMap(({ uploads, payer }) => uploads.concat(payer ?? [])));
}

/** For a block of `bytes` that arrives. The upload that has asked for it last pays. */
export function chooseCharge(step: Step, entry: PostedRecord, bytes: number): Charge | Refused {
  const payer = entry.uploads.findLast((tag) => canPay(step, tag, bytes));
  if (payer !== undefined) return { isCounted: false, payer };
  if (entry.isCounted || !entry.uploads.every(hasRecord)) return OWN_ACCOUNT;
  // A concurrent upload of the same content may have taken the block.
  if (entry.uploads.length === 0) return entry.block !== null ? NO_CHARGE : OWN_ACCOUNT;
  const states = entry.uploads.map((tag) => readPending(step, tag)?.state ?? 'superseded');
  if (states.includes('open')) return OWN_ACCOUNT;
  // Two clients of one user write one name. The loser's data stays without a charge, as in a tombstone.
  if (states.includes('superseded')) return NO_CHARGE;
  return refusal(states.includes('over-quota') ? 'over-quota' : 'unrequested-block');
}

/** For a stored block that an upload asks for. */
export function adoptCharge(step: Step, entry: PostedRecord, pending: string): Charge {
  const { isCounted, payer, bytes } = entry;
  const isPaid = isCounted || readPending(step, payer)?.state === 'open';
  return isPaid && !canPay(step, pending, bytes) ? { isCounted, payer } : { isCounted: false, payer: pending };
}

/** An upload's charge is limited to its size, so a short hashmap must not pay for a long block. */
function canPay(step: Step, tag: string, bytes: number): boolean {
  const upload = readPending(step, tag);
  return upload?.state === 'open' && bytes <= upload.bytes;
}
