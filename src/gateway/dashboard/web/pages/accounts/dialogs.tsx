/** The dialogs that change accounts and their users. `changed` reloads the page's data. */
import type { AccountView, KeyView, S3KeysView, UserView } from '../../../../../api/admin.ts';
import { isNoLimit, parseCount, parseSize } from '../../../../../api/text/quantities.ts';
import { exactSize, formatBytes, plural } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import {
  Checkbox,
  confirmAction,
  Dialog,
  Field,
  type FieldOption,
  FormDialog,
  type FormValues,
  Notice,
  Snippet,
  showDialog,
  toast,
  toastResult,
} from '../../ui.ts';

type Changed = () => Promise<unknown>;

const RIGHTS: FieldOption[] = [
  ['owner', 'Admin: full access to the account'],
  ['member', 'Member: only what ACLs, policies and shares grant'],
  ['operator', 'Operator: access to all accounts'],
];

export const fullName = ({ account, user }: Pick<UserView, 'account' | 'user'>) => `${account}:${user}`;

/** Without `existing`, the user is the first of a new account. */
export function addUser(existing: AccountView | null, changed: Changed): void {
  const onSubmit = async ({ account = existing?.account, user, rights, reuse }: FormValues) => {
    const flags = { operator: rights === 'operator', member: rights === 'member', reuse: reuse === 'on' };
    showKey(
      await api('addUser', { body: { account: account!, user: user!, ...flags, newAccount: existing === null } }),
    );
    await changed();
  };
  const title = existing === null ? 'Create an account' : `Add a user to ${existing.account}`;
  showDialog(
    <FormDialog title={title} action={existing === null ? 'Create' : 'Add'} onSubmit={onSubmit}>
      {existing === null && (
        <Field
          label="Account"
          name="account"
          required
          maxlength={64}
          hint="Letters, digits, dots, hyphens and underscores."
        />
      )}
      <Field label="User" name="user" required initial={existing?.users ? '' : 'admin'} />
      <Field label="Rights" name="rights" options={RIGHTS} />
      {existing?.users === 0 && (
        <Checkbox
          name="reuse"
          required
          label="Take over the objects and volumes of this account"
          hint="Its temporary URL keys are deleted."
        />
      )}
    </FormDialog>,
  );
}

function showKey(view: KeyView): void {
  showDialog(
    <Dialog wide title={`Keys of ${fullName(view)}`}>
      <Notice tone="warning">Copy the Swift key now. It is shown only once.</Notice>
      <Snippet caption label="Swift user" text={fullName(view)} />
      <Snippet caption label="Swift key" text={view.key} />
      {view.filesUrl && <Snippet caption label="Files page" text={view.filesUrl} />}
      {view.authUrl === null ? noGateway() : <Snippet caption label="Swift auth URL" text={view.authUrl} />}
      {s3Snippets(view.s3)}
    </Dialog>,
  );
}

export async function showS3Keys({ account, user }: UserView): Promise<void> {
  const view = await api('issueS3Keys', { account, user });
  showDialog(
    <Dialog wide title={`S3 keys of ${fullName(view)}`}>
      {view.s3.endpoint === null && noGateway()}
      {s3Snippets(view.s3)}
    </Dialog>,
  );
}

function s3Snippets({ accessKey, secretKey, endpoint }: S3KeysView) {
  return (
    <>
      <Snippet caption label="S3 access key" text={accessKey} />
      <Snippet caption label="S3 secret key" text={secretKey} />
      {endpoint !== null && <Snippet caption label="S3 endpoint" text={endpoint} />}
    </>
  );
}

function noGateway() {
  return (
    <Notice>
      This node has no object gateway. Set <code>objects.listen</code> in its node.toml.
    </Notice>
  );
}

export function replaceKey({ account, user }: UserView, changed: Changed): void {
  confirmAction({
    title: `Replace the key of ${fullName({ account, user })}?`,
    body: 'All keys of this user stop working at once, with their tokens, S3 secret keys and presigned URLs.',
    action: 'Replace',
    danger: true,
    async run() {
      const view = await api('changeKey', { account, user, body: {} });
      showKey(view);
      if (view.warnings) toastResult(`Replaced the key of ${fullName(view)}.`, view.warnings);
      await changed();
    },
  });
}

export function removeUser({ account, user }: UserView, isLast: boolean, changed: Changed): void {
  const name = fullName({ account, user });
  const rest = isLast ? ' This is its last user, so only operators can access them then.' : '';
  confirmAction({
    title: `Remove ${name}?`,
    body: `The user's keys stop working at once. The account keeps its objects and volumes.${rest}`,
    action: 'Remove',
    danger: true,
    async run() {
      const { warnings } = await api('removeUser', { account, user });
      toastResult(`Removed ${name}.`, warnings);
      await changed();
    },
  });
}

/** Reads the quota again, because the list has null for an unknown limit too. */
export async function editQuota({ account }: AccountView, changed: Changed): Promise<void> {
  const { quotaBytes, quotaObjects, usedBytes, usedObjects } = await api('getQuota', { account });
  const onSubmit = async (values: FormValues) => {
    const bytes = parseLimit(values['bytes']!, parseSize);
    const objects = parseLimit(values['objects']!, parseCount);
    await api('setQuota', { account, body: { bytes, objects } });
    toast(`Changed the quota of ${account}.`);
    await changed();
  };
  showDialog(
    <FormDialog title={`Quota of ${account}`} action="Save" onSubmit={onSubmit}>
      <p class="muted">A quota limits objects, not volumes. An empty field means no limit.</p>
      <Field
        label="Size"
        name="bytes"
        initial={quotaBytes === null ? '' : exactSize(quotaBytes)}
        hint={`Such as 500G or 1.5 TiB. In use: ${formatBytes(usedBytes)}.`}
      />
      <Field
        label="Objects"
        name="objects"
        inputmode="numeric"
        initial={String(quotaObjects ?? '')}
        hint={`In use: ${plural(usedObjects, 'object')}.`}
      />
    </FormDialog>,
  );
}

function parseLimit(text: string, parse: (text: string) => number): number | null {
  return text.trim() === '' || isNoLimit(text) ? null : parse(text);
}

export function purgeAccount({ account, users, objects, bytes }: AccountView, changed: Changed): void {
  const stored = objects === null ? 'all objects' : `${plural(objects, 'object')} (${formatBytes(bytes)})`;
  confirmAction({
    title: `Purge ${account}?`,
    body: (
      <>
        <p>
          This deletes {plural(users, 'user')} and {stored} for good. Volumes stay, without the account.
        </p>
        <p class="muted">Keep this tab open until it has finished. If it is interrupted, purge the account again.</p>
      </>
    ),
    action: 'Purge',
    danger: true,
    typed: account,
    async run() {
      try {
        let step = await api('purgeAccount', { account, body: { resume: false } });
        while (!step.done) step = await api('purgeAccount', { account, body: { resume: true } });
        toastResult(`Purged ${account}.`, step.warnings);
      } finally {
        await changed();
      }
    },
  });
}
