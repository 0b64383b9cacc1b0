/** The header that shows when a lifecycle rule deletes an object. */
import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { httpTime } from './versions.ts';

/** A bucket without rules has no `subject`, so its requests need not wait for this. */
export async function expirationHeaders(
  context: core.ObjectContext,
  subject: core.LifecycleSubject,
): Promise<HttpResponse['headers']> {
  const { resource } = context;
  try {
    const record = { configurations: { lifecycle: subject.revision } };
    const rules = await core.readConfiguration(context.core, resource, record, 'lifecycle', core.decodeLifecycle);
    const expiry = core.currentExpiry(rules ?? [], subject, subject.modifiedAtMs);
    if (expiry === null) return {};
    const id = encodeURIComponent(expiry.ruleId);
    return { 'x-amz-expiration': `expiry-date="${httpTime(expiry.atMs)}", rule-id="${id}"` };
  } catch (error) {
    // Rules that cannot be read delete nothing, and must fail neither a download nor an upload that is committed.
    if (error instanceof ArchipelagoError) return {};
    throw error;
  }
}
