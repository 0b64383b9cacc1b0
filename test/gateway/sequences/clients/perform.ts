import { ArchipelagoError } from '../../../../src/base/index.ts';
import type { Site } from '../site.ts';
import { Refusal, type Step, type Via } from '../steps.ts';
import type { View } from '../view.ts';
import { cli } from './cli.ts';
import type { Client } from './client.ts';
import { operator } from './operator.ts';
import { page } from './page.ts';
import { s3 } from './s3.ts';
import { swift } from './swift.ts';

export const CLIENTS: Readonly<Record<Via, Client>> = { s3, swift, cli, page, operator };

/** Returns the product's refusal, or null if the client has reported success. */
export async function perform(step: Step, site: Site, view: View): Promise<string | null> {
  // Shrinking can remove the upload of an item. A share of its free name would look like a leftover.
  const isGrant = step.kind === 'share' || step.kind === 'link' || step.kind === 'hide';
  if (isGrant && !view.files.has(step.path) && !view.folders.has(step.path)) return 'no such item';
  try {
    await CLIENTS[step.via][step.kind]!(step as never, site, view);
    return null;
  } catch (error) {
    if (error instanceof Refusal || (error instanceof ArchipelagoError && error.code !== 'internal'))
      return error.message;
    throw error;
  }
}
