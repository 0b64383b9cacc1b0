/** The account reset. The user saves the new key first, so that no lost response or closed tab locks the account. */
import type { ResetReport, ReviewItem } from '../../../../base/portable.ts';
import { utf8 } from '../../../../object-client/protocol.ts';
import { expectStatus, GatewayError, jsonOf } from '../../../../object-client/responses.ts';
import { plural, sentence } from '../../../web/format.ts';
import {
  Button,
  Card,
  Checkbox,
  type Column,
  CopyButton,
  confirmAction,
  Dialog,
  describeError,
  FormDialog,
  Name,
  Notice,
  Snippet,
  showDialog,
  Table,
} from '../../../web/ui.ts';
import { client } from '../api.ts';
import { notifyChange } from '../resource.ts';
import { signIn } from '../session.ts';

const KEY_BYTES = 24;
const SUBJECT = 'cannot reset the account';

export function ResetCard() {
  return (
    <Card title="If a key has leaked">
      <p>
        Revoking it is not enough, because its holder may have created other keys and links. A reset ends all of them,
        and keeps your files.
      </p>
      <div>
        <Button kind="danger" onClick={confirmReset}>
          Reset account…
        </Button>
      </div>
    </Card>
  );
}

function confirmReset(): void {
  const { account, user } = client();
  const key = Array.from(crypto.getRandomValues(new Uint8Array(KEY_BYTES)), (byte) =>
    byte.toString(16).padStart(2, '0'),
  ).join('');
  confirmAction({
    title: 'Reset the account?',
    body: (
      <>
        <p>
          All keys, sessions and links of the account stop working, also those of its members and other admins. You
          cannot undo this.
        </p>
        <Snippet caption label="Your key after the reset" text={key} />
        <Checkbox required label={`I have saved this key for the user ${user}`} />
      </>
    ),
    action: 'Reset account',
    danger: true,
    typed: account,
    run: () => reset(user, key),
  });
}

async function sendReset(key: string): Promise<ResetReport> {
  const body = utf8(JSON.stringify({ confirm: client().account, key }));
  const response = await client().sendToRoute('reset', { method: 'POST', body, retries: 0 });
  return jsonOf(SUBJECT, expectStatus(SUBJECT, response, 200)) as ResetReport;
}

async function reset(user: string, key: string): Promise<void> {
  const report = await sendReset(key).catch(async (error: unknown) => {
    // A 401 is no refusal: a browser repeats a request by itself when its connection closes.
    if (error instanceof GatewayError && [400, 403, 409].includes(error.status ?? 0)) throw error;
    try {
      await signIn(user, key);
      return await sendReset(key);
    } catch {
      throw new Error(
        `${describeError(error)} The reset may have begun: keep both keys, and repeat it with the one that works`,
      );
    }
  });
  try {
    await signIn(user, key);
  } finally {
    notifyChange();
    showDialog(<ReportDialog report={report} repeat={() => reset(user, key)} />);
  }
}

/** The details of users name commands, so the page has its own. */
const KINDS: Readonly<Record<ReviewItem['kind'], readonly [title: string, detail?: string]>> = {
  admin: ['Admin', 'Needs a new key from the operator'],
  member: ['Member', 'Needs a new key: choose “Replace keys”'],
  superuser: ['Superuser', 'Keeps all keys, until the operator replaces them'],
  group: ['Group'],
  share: ['Share'],
  acl: ['Bucket ACL'],
  'object-acl': ['File ACL'],
  policy: ['Bucket policy'],
  lifecycle: ['Lifecycle rule'],
  trash: ['Trash'],
};

const COLUMNS: Column<ReviewItem>[] = [
  { header: 'Name', kind: 'main', cell: ({ name }) => <Name wrap text={name.replace(/^object:\/[^/]+\//, '')} /> },
  { header: 'Kind', cell: ({ kind }) => KINDS[kind][0] },
  { header: 'Details', kind: 'text', cell: ({ kind, detail }) => <Name wrap text={KINDS[kind][1] ?? detail} /> },
];

function ReportDialog({ report, repeat }: { report: ResetReport; repeat(): Promise<void> }) {
  const { ended, review, unlisted, unfinished } = report;
  const text = review.map(({ kind, name, detail }) => `${KINDS[kind][0]}\t${name}\t${detail}`).join('\n');
  const content = (
    <>
      {unfinished.length > 0 && <Notice tone="danger">{unfinished.map(sentence).join(' ')}</Notice>}
      <p>
        The reset has ended the old keys, {plural(ended.links, 'link')} and{' '}
        {plural(ended.temporaryUrlKeys, 'temporary URL key')}. Create new keys for your apps, and check whether your
        files were changed.
      </p>
      {review.length > 0 && (
        <>
          <div class="row spread">
            <strong>These stay in force. End the access that you did not give.</strong>
            <CopyButton label="the list" text={text} />
          </div>
          <Table
            stacked
            label="Settings to review"
            columns={COLUMNS}
            rows={review}
            rowKey={(item) => String(review.indexOf(item))}
            pageRows={50}
          />
        </>
      )}
      {unlisted.length > 0 && <Notice tone="warning">The list lacks {unlisted.join('; ')}.</Notice>}
    </>
  );
  if (unfinished.length === 0)
    return (
      <Dialog wide title="The account is reset">
        {content}
      </Dialog>
    );
  return (
    <FormDialog wide danger title="The reset is not complete" action="Repeat the reset" onSubmit={repeat}>
      {content}
    </FormDialog>
  );
}
