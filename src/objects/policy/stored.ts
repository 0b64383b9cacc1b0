/** Reads a policy that was valid when it was stored. */
import { ArchipelagoError } from '../../base/index.ts';
import { InvalidPolicy } from './document.ts';
import { parsePolicy } from './parse.ts';
import type { Policy } from './policy.ts';

export function parseStoredPolicy(text: string): Policy {
  try {
    return parsePolicy(text);
  } catch (error) {
    if (!(error instanceof InvalidPolicy)) throw error;
    throw new ArchipelagoError('corrupt', `a stored bucket policy is invalid: ${error.message}`, {
      hint: 'an owner of the account must set it again, or delete it',
    });
  }
}
