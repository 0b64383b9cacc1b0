/** The user's own keys. A restricted key sees and revokes only itself. */
import type { KeyDescription } from '../../../../base/portable.ts';
import { createKey, describeCaller, listKeys, revokeKey } from '../../../../object-client/keys.ts';
import { listContainers } from '../../../../object-client/objects/list.ts';
import { plural } from '../../../web/format.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  confirmAction,
  Empty,
  ErrorNotice,
  Field,
  FormDialog,
  type FormValues,
  Loaded,
  Name,
  showDialog,
  Table,
  Time,
  toastResult,
} from '../../../web/ui.ts';
import { client, isRestrictedKey } from '../api.ts';
import { ignoreRefusal } from '../errors.ts';
import { notifyChange, useResource } from '../resource.ts';
import { showIssuedKey } from './issued-key.tsx';

export const NAME_HINT = 'Letters, digits, dots, hyphens and underscores.';
const ACCESS = { write: 'Read and write', read: 'Read only' };
const LIFETIMES = [1, 7, 30, 90, 365].map((days) => [String(days * 86_400), `In ${plural(days, 'day')}`] as const);

const COLUMNS: Column<KeyDescription>[] = [
  {
    header: 'Name',
    kind: 'main',
    cell: ({ name }) => (
      <div class="row">
        <Name text={name} />
        {name === client().keyName && <Badge tone="info">This session</Badge>}
      </div>
    ),
  },
  { header: 'Access', cell: ({ readOnly }) => (readOnly ? ACCESS.read : ACCESS.write) },
  { header: 'Bucket', cell: ({ bucket }) => (bucket === null ? 'All' : <Name text={bucket} />) },
  { header: 'Created', hide: 'medium', cell: ({ createdAt }) => <Time value={createdAt} /> },
  {
    header: 'Expires',
    cell: ({ expired, expiresAt }) =>
      expired ? <Badge tone="warning">Expired</Badge> : expiresAt === null ? 'Never' : <Time value={expiresAt} />,
  },
  {
    header: 'Actions',
    kind: 'actions',
    cell: ({ name }) => (
      <Button small label={`Revoke ${name}`} onClick={() => confirmRevocation(name)}>
        Revoke
      </Button>
    ),
  },
];

export function KeysCard() {
  const keys = useResource(
    async (signal) => (isRestrictedKey() ? [(await describeCaller(client(signal))).key] : listKeys(client(signal))),
    [],
  );
  const description = isRestrictedKey()
    ? 'You have signed in with a restricted key, which cannot manage other keys, members or shares.'
    : 'Give each computer or app its own key. A new key comes with the setup for rclone, the AWS CLI and sync.';
  const create = !isRestrictedKey() && (
    <Button icon="plus" onClick={() => showDialog(<NewKeyDialog />)}>
      New key
    </Button>
  );
  return (
    <Card flush title="Keys" description={description} actions={create}>
      <Loaded resource={keys}>
        {(rows) => (
          <Table
            stacked
            label="Keys"
            columns={COLUMNS}
            rows={rows}
            rowKey={({ name }) => name}
            empty={<Empty icon="token" title="No keys yet" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

function NewKeyDialog() {
  const buckets = useResource((signal) => listContainers(client(signal), client().account).catch(ignoreRefusal), []);
  const create = ({ name = '', access, bucket, seconds }: FormValues) => {
    const options = {
      readOnly: access === 'read',
      bucket: bucket || null,
      expiresInSeconds: seconds ? Number(seconds) : null,
    };
    return showIssuedKey(`Your new key “${name.trim()}”`, createKey(client(), name.trim(), options));
  };
  return (
    <FormDialog title="New key" action="Create" onSubmit={create}>
      <Field name="name" label="Name" placeholder="laptop" hint={NAME_HINT} maxlength={64} required />
      <Field
        name="bucket"
        label="Bucket"
        options={[['', 'All buckets'], ...(buckets.data ?? []).map(({ name }) => name)]}
      />
      {buckets.error !== null && <ErrorNotice error={buckets.error} retry={buckets.reload} />}
      <div class="field-row">
        <Field name="access" label="Access" options={Object.entries(ACCESS)} />
        <Field name="seconds" label="Expires" options={[['', 'Never'], ...LIFETIMES]} />
      </div>
      <p class="hint">A key with any of these limits cannot manage keys, members, shares or links.</p>
    </FormDialog>
  );
}

function confirmRevocation(name: string): void {
  const isCurrent = name === client().keyName;
  confirmAction({
    title: `Revoke the key “${name}”?`,
    body: (
      <p>
        Every computer and app that uses it loses access. The keys, shares and links that it has created stay.{' '}
        {isCurrent && <strong>You will be signed out, and need another key to sign in again.</strong>}
      </p>
    ),
    action: 'Revoke',
    danger: true,
    async run() {
      const { warnings } = await revokeKey(client(), name).finally(notifyChange);
      toastResult(`Revoked the key “${name}”.`, warnings);
    },
  });
}
