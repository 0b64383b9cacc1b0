/** What the files page says of a revocation that leaves access, and of the deletion of an outdated row. */
import { expect, it } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { requireTools } from '../../support/tools.ts';
import { press, see } from './controls.ts';
import { startSite } from './site.ts';

requireTools(['chromium'])('the files page', () => {
  const browser = shareBrowser();

  it('names the group through which a person can still edit, and reports a row that is gone', async () => {
    const site = await startSite();
    await site.store({ 'Trip/plan.txt': 'plan', 'old.txt': 'old' });
    await site.request('POST', 'box?trash=set&retention=3600');
    await site.request('POST', '?update', undefined, { 'x-account-group-crew': 'other:bob' });
    await site.request('POST', 'box/Trip/?update', undefined, { 'x-object-sharing': 'write=other:bob,demo:crew' });
    const page = await site.open(browser(), { route: '#/files/demo/box' });
    await press(page, 'Actions for Trip', 'Share…', 'Can edit: other:bob', 'Can view');
    await see(page.getByRole('alert'), /other:bob can still edit .* the group crew/);
    await inspect(page, 'access-remains');
    await press(page, 'Done', 'Actions for old.txt');
    await site.request('PUT', 'box/new.txt', '', { 'x-move-from': 'box/old.txt' });
    await press(page, 'Delete');
    await see(page, 'No longer there: “old.txt”');
    await inspect(page, 'no-longer-there');
    expect((await site.request('HEAD', 'box/new.txt')).status).toBe(200);
  });
});
