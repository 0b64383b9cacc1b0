/** The part of the share dialog for public links. */
import { useSignal } from '@preact/signals';
import type { Share } from '../../../../object-client/share-requests.ts';
import { nowMs } from '../../../web/clock.ts';
import { formatDateTime, plural } from '../../../web/format.ts';
import { Button, Field, Menu, Snippet } from '../../../web/ui.ts';
import type { NamedShare, ShareEditor } from './access.ts';
import { AccessRow, type Apply } from './parts.tsx';

/** In days. A link with 0 never expires. */
const LIFETIMES = [1, 7, 30, 90, 365, 0];
const describeLifetime = (days: number) => (days === 0 ? 'Never expires' : `Expires in ${plural(days, 'day')}`);
const secondsOf = (days: number) => (days === 0 ? null : days * 86_400);

export const hasExpired = ({ publicExpiresAt: time }: Share) => time !== undefined && Date.parse(time) <= nowMs();

export function describeExpiry(link: Share): string {
  if (link.publicExpiresAt === undefined) return 'Never expires';
  return `${hasExpired(link) ? 'Expired' : 'Expires'} on ${formatDateTime(link.publicExpiresAt).slice(0, -3)}`;
}

interface LinksProps {
  links: readonly NamedShare[];
  editor: ShareEditor;
  apply: Apply;
}

export function Links({ links, editor, apply }: LinksProps) {
  const days = useSignal(30);
  if (links.length === 0)
    return (
      <ul class="access-list">
        <AccessRow icon="link" title="No link" note="A link lets people without an account view and download.">
          <Field
            bare
            label="Expiry of the link"
            value={String(days.value)}
            options={LIFETIMES.map((each) => [String(each), describeLifetime(each)] as const)}
            onChange={(value) => {
              days.value = Number(value);
            }}
          />
          <Button onClick={() => apply('Created the link.', () => editor.publish(secondsOf(days.value)))}>
            Create link
          </Button>
        </AccessRow>
      </ul>
    );
  return links.map((link) => {
    const isExpired = hasExpired(link);
    const [action, result] = isExpired ? ['New link', 'Created a new link.'] : ['Change expiry', 'Changed the expiry.'];
    const items = LIFETIMES.map((each) => ({
      text: describeLifetime(each),
      onClick: () => apply(result, () => editor.publish(secondsOf(each), link)),
    }));
    return (
      <div key={link.name}>
        <ul class="access-list">
          <AccessRow
            icon="link"
            title={isExpired ? 'The link no longer works' : 'Anyone with the link can view'}
            note={describeExpiry(link)}
          >
            <Menu small label={action} items={items}>
              {action}
            </Menu>
            <Button small kind="danger" onClick={() => apply('Removed the link.', () => editor.unpublish(link.name))}>
              Remove link
            </Button>
          </AccessRow>
        </ul>
        {!isExpired && <Snippet label="link" text={link.publicUrl!} />}
        {link.isFolderLink && (
          <p class="hint link-note">The link also ends when the folder’s last file is deleted or moved away.</p>
        )}
      </div>
    );
  });
}
