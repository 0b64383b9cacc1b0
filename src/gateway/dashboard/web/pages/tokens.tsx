/** The tokens for the admin API: listing, creating and revoking them. */
import type { Role } from '../../../../api/roles.ts';
import { DAY_MS } from '../../../../api/text/quantities.ts';
import type { TokenView } from '../../../../api/tokens.ts';
import { formatDateTime } from '../../../web/format.ts';
import { api } from '../api.ts';
import { useResource } from '../resource.ts';
import { session } from '../session.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  confirmAction,
  Dialog,
  Empty,
  Facts,
  Field,
  type FieldOption,
  FormDialog,
  type FormValues,
  Loaded,
  Name,
  Notice,
  Page,
  Snippet,
  Status,
  showDialog,
  Table,
  Time,
  toast,
} from '../ui.ts';

/** The expiry of a token causes no event. */
const REFRESH_MS = 30_000;

const ROLES: Readonly<Record<Role, { title: string; summary: string; details: string }>> = {
  reader: {
    title: 'Reader',
    summary: 'sees status and metrics',
    details: 'Sees status, volumes, events and metrics, but no secrets, data or object names. Suits Prometheus.',
  },
  operator: {
    title: 'Operator',
    summary: 'also manages volumes',
    details: 'Also changes and destroys volumes, even in the trash, and runs garbage collection and scrubs.',
  },
  admin: {
    title: 'Admin',
    summary: 'manages everything',
    details: 'Also manages tokens, nodes, accounts, backups and upgrades.',
  },
};

const LIFETIMES = [
  ['1', 'In 1 day'],
  ['7', 'In 7 days'],
  ['30', 'In 30 days'],
  ['90', 'In 90 days'],
  ['365', 'In 1 year'],
  ['', 'Never'],
] as const;

const isOwn = ({ name }: TokenView) => name === session.value?.name;

export function TokensPage() {
  const tokens = useResource((signal) => api('listTokens', {}, signal), [], {
    refreshOn: 'token.',
    everyMs: REFRESH_MS,
  });
  const create = (
    <Button kind="primary" icon="plus" onClick={() => showCreate(tokens.reload)}>
      Create token
    </Button>
  );
  const empty = (
    <Empty icon="token" title="No tokens yet">
      Create one for each person or program that connects over the network.
    </Empty>
  );
  const table = (rows: TokenView[]) => (
    <Table
      label="Tokens"
      stacked
      columns={columnsWith(tokens.reload)}
      rows={rows}
      rowKey={({ name }) => name}
      empty={empty}
    />
  );
  return (
    <Page
      title="Tokens"
      actions={create}
      description="A token admits a person or a program to the dashboard and the admin API of every node."
    >
      <Card flush>
        <Loaded resource={tokens}>{table}</Loaded>
      </Card>
      <Card title="Roles">
        <Facts items={Object.values(ROLES).map(({ title, details }) => [title, details])} />
      </Card>
    </Page>
  );
}

function columnsWith(reload: () => void): Column<TokenView>[] {
  return [
    {
      header: 'Name',
      kind: 'main',
      cell: (token) => (
        <span class="row nowrap">
          <Name text={token.name} />
          {isOwn(token) && <Badge tone="info">This session</Badge>}
        </span>
      ),
      sortBy: ({ name }) => name,
    },
    { header: 'Role', cell: ({ role }) => ROLES[role].title, sortBy: ({ role }) => role },
    {
      header: 'Created',
      cell: ({ createdAt }) => <Time value={createdAt} />,
      sortBy: ({ createdAt }) => createdAt,
    },
    { header: 'Expires', cell: expiry, sortBy: ({ expiresAt }) => expiresAt ?? 'never' },
    {
      header: 'Actions',
      kind: 'actions',
      cell(token) {
        const action = token.expired ? 'Remove' : 'Revoke';
        const click = () => confirmRevoke(token, action, reload);
        return (
          <Button small label={`${action} ${token.name}`} onClick={click}>
            {action}
          </Button>
        );
      },
    },
  ];
}

function expiry({ expiresAt, expired }: TokenView) {
  if (expiresAt === null) return 'Never';
  const time = <Time value={expiresAt} />;
  return expired ? (
    <Status tone="warning">
      <span>Expired {time}</span>
    </Status>
  ) : (
    time
  );
}

function showCreate(reload: () => void): void {
  const submit = async ({ name = '', role, days }: FormValues) => {
    const body = { name: name.trim(), role: role as Role, expiresInMs: days ? Number(days) * DAY_MS : null };
    showSecret(await api('createToken', { body }));
    reload();
  };
  const roles: FieldOption[] = Object.entries(ROLES).map(([role, { title, summary }]) => [
    role,
    `${title}: ${summary}`,
  ]);
  showDialog(
    <FormDialog title="Create a token" action="Create" onSubmit={submit}>
      <Field
        label="Name"
        name="name"
        required
        maxlength={64}
        hint="The audit log shows this name. Use letters, digits and . _ @ -"
      />
      <Field label="Role" name="role" options={roles} initial="reader" />
      <Field label="Expires" name="days" options={LIFETIMES} initial="90" />
    </FormDialog>,
  );
}

function showSecret({ name, role, expiresAt, token }: TokenView & { token: string }): void {
  const validity = expiresAt === null ? 'does not expire' : `expires on ${formatDateTime(expiresAt)}`;
  showDialog(
    <Dialog title={`Created the token ${name}`} wide>
      <Notice tone="warning">Copy the token now. The cluster keeps only its hash, and cannot show it again.</Notice>
      <Snippet label="Token" text={token} />
      <p>
        It has the {role} role and {validity}.
      </p>
      <p class="muted">
        It works at each node that has <code>http.listen</code> set: on the sign-in page, as a bearer token, and as{' '}
        <code>ARCHIPELAGO_TOKEN</code> for the CLI.
      </p>
    </Dialog>,
  );
}

function confirmRevoke(token: TokenView, action: string, reload: () => void): void {
  const { name, expired } = token;
  const consequence = expired
    ? 'The token has expired. Removing it frees its name.'
    : 'Programs that use this token lose access at once, and its dashboard sessions end.';
  confirmAction({
    title: `${action} ${name}?`,
    body: (
      <>
        <p>{consequence}</p>
        {isOwn(token) && <Notice tone="warning">This is your own token: you will be signed out.</Notice>}
      </>
    ),
    action,
    danger: true,
    async run() {
      const { backedUp } = await api('removeToken', { name });
      if (backedUp) toast(`${expired ? 'Removed' : 'Revoked'} ${name}.`);
      else toast(`Revoked ${name}, but the registry backup in the store may still contain it.`, 'danger');
      reload();
    },
  });
}
