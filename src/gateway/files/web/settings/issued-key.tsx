/** Shows a new key. Only this dialog has it, so it is gone when the dialog closes. */
import { useSignal } from '@preact/signals';
import type { IssuedKey } from '../../../../base/portable.ts';
import { sentence } from '../../../web/format.ts';
import { Dialog, Notice, Segments, Snippet, showDialog } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { notifyChange } from '../resource.ts';
import { session } from '../session.ts';
import { configurationsOf, type Program, REGION } from './configurations.ts';

type Use = Program | 'browser' | 'other';

const USES = [
  ['rclone', 'rclone'],
  ['aws', 'AWS CLI'],
  ['sync', 'archipelago sync'],
  ['browser', 'Browser'],
  ['other', 'Other apps'],
] as const;

export async function showIssuedKey(title: string, request: Promise<IssuedKey>): Promise<void> {
  const token = session.value?.token;
  const issued = await request.finally(notifyChange);
  // After a sign-out, another person may be at the screen.
  if (session.value?.token === token) showDialog(<IssuedKeyDialog title={title} issued={issued} />);
}

function IssuedKeyDialog({ title, issued }: { title: string; issued: IssuedKey }) {
  const user = `${issued.account}:${issued.user}`;
  const use = useSignal<Use>(user === client().user ? 'rclone' : 'browser');
  return (
    <Dialog wide title={title}>
      <Notice tone="warning">
        Copy the key now, and keep it like a password. It is shown only once. {issued.warnings?.map(sentence).join(' ')}
      </Notice>
      <Snippet caption label="Key" text={issued.key} />
      <Snippet caption label="User" text={user} />
      <Segments<Use>
        label="Use the key with"
        options={USES}
        value={use.value}
        onChange={(value) => {
          use.value = value;
        }}
      />
      <Instructions key={use.value} issued={issued} use={use.value} />
    </Dialog>
  );
}

function Instructions({ issued, use }: { issued: IssuedKey; use: Use }) {
  const gateway = String(client().info.files!.gateway_url).replace(/\/$/, '');
  if (use === 'browser')
    return (
      <>
        <p>Open this address, and sign in with the user and the key.</p>
        <Snippet label="Address" text={location.origin + location.pathname} />
      </>
    );
  if (use === 'other')
    return (
      <>
        <Snippet caption label={`S3 endpoint (path style, region ${REGION})`} text={gateway} />
        <Snippet caption label="S3 access key" text={issued.s3.accessKey} />
        <Snippet caption label="S3 secret key" text={issued.s3.secretKey} />
        <Snippet caption label="Swift authentication URL" text={`${gateway}/auth/v1.0`} />
      </>
    );
  const { instruction, setup, example } = configurationsOf(issued, gateway)[use];
  return (
    <>
      <p>{instruction}</p>
      <Snippet label="Setup" text={setup} />
      <Snippet caption label="Example" text={example} />
    </>
  );
}
