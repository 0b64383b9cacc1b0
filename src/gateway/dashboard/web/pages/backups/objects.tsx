/** The accounts, buckets, folders and objects of one run. The run and the location are part of the URL. */
import { signal } from '@preact/signals';
import { useMemo, useRef } from 'preact/hooks';
import type { BackedUpEntry, ObjectListing } from '../../../../../api/backups/backed-up-objects.ts';
import { CursorPager, showFirstRow } from '../../../../web/components/pager.tsx';
import { formatBytes, formatDateTime, plainText } from '../../../../web/format.ts';
import { navigate, query, setQuery } from '../../../../web/router.ts';
import { api } from '../../api.ts';
import { Opener } from '../../components/object-browser.tsx';
import { useResource } from '../../resource.ts';
import { Button, Checkbox, type Column, Empty, Field, Icon, Loaded, Name, Notice, Table, Time } from '../../ui.ts';
import type { Source } from './dialogs.tsx';
import { showEntryRestore } from './restore-dialogs.tsx';

const PAGE_ROWS = 100;
const MAX_NOTICES = 5;

interface FolderProps {
  source: Source;
  /** Ends with a slash. */
  path: string;
  /** The default is the newest run. */
  run: string | undefined;
  onOpen(path: string, run: string | undefined): void;
}

/** Keeps the location unless `path` is given, so that the runs of one folder can be compared. */
export function browseObjects(run: string | undefined, path?: string): void {
  const parameters = {
    ...Object.fromEntries(query.peek()),
    view: 'objects',
    ...(run && { run }),
    ...(path && { path }),
  };
  navigate(`/backups?${new URLSearchParams(parameters)}`);
}

export function Objects({ source }: { source: Source }) {
  const root = useRef<HTMLDivElement>(null);
  const [path, run] = [asFolder(query.value.get('path') ?? ''), query.value.get('run') ?? undefined];
  const onOpen: FolderProps['onOpen'] = (path, run) => {
    // The button that has the focus is about to disappear.
    root.current!.focus({ preventScroll: true });
    showFirstRow(root.current!);
    browseObjects(run, path);
  };
  return (
    <div class="object-browser" ref={root} tabindex={-1}>
      <Folder key={`${run}${path}`} source={source} path={path} run={run} onOpen={onOpen} />
    </div>
  );
}

const asFolder = (path: string) => (path.endsWith('/') ? path : `${path}/`);

function Folder(props: FolderProps) {
  const { source, path, onOpen } = props;
  const position = useMemo(() => signal({ prefix: '', markers: [] as string[], run: props.run }), []);
  const { prefix, markers, run } = position.value;
  const versions = query.value.has('versions');
  const request = { ...source, path: path + prefix, run, versions, after: markers.at(-1) };
  const page = useResource(
    (signal) => api('listBackedUpObjects', { query: { ...request, folders: true, limit: PAGE_ROWS } }, signal),
    [prefix, versions, request.after],
    { keepPrevious: true },
  );
  const show = (change: Partial<typeof position.value>) => {
    position.value = { prefix, markers: [], run: page.data?.run.id ?? run, ...change };
  };
  // Each listing starts a process that reads the target, so typing alone starts none.
  const find = (event: SubmitEvent) => {
    event.preventDefault();
    show({ prefix: String(new FormData(event.target as HTMLFormElement).get('prefix')) });
  };
  const steps = path.match(/[^/]*\//g)!;
  return (
    <>
      <div class="toolbar">
        {page.data && <span class="muted">Run of {formatDateTime(page.data.run.startedAt)}:</span>}
        <nav class="trail" aria-label="Location">
          {steps.map((step, place) => (
            <Opener text={place ? step : 'Accounts/'} onClick={() => onOpen(steps.slice(0, place + 1).join(''), run)} />
          ))}
        </nav>
        {steps.length > 2 && (
          <>
            <Checkbox
              label="Old versions"
              checked={versions}
              onChange={() => setQuery({ versions: versions ? null : 'true' })}
            />
            <form class="row nowrap" onSubmit={find}>
              <Field bare label="Prefix" name="prefix" placeholder="Prefix" />
              <button type="submit" class="button">
                Find
              </button>
            </form>
          </>
        )}
      </div>
      <div aria-busy={page.isPrevious}>
        <Loaded resource={page}>{(listing) => <Entries {...props} listing={listing} />}</Loaded>
      </div>
      <CursorPager
        markers={markers}
        next={page.data?.next ?? null}
        isLoading={page.isPrevious}
        onTurn={(markers) => show({ markers })}
      />
    </>
  );
}

function Entries({ listing, ...props }: FolderProps & { listing: ObjectListing }) {
  const { entries, damaged, warnings, run } = listing;
  const notices = [...damaged.first.map(({ path, problem }) => `${path}: ${problem}`), ...warnings.map(plainText)];
  return (
    <>
      {notices.slice(0, MAX_NOTICES).map((text) => (
        <Notice>
          <Name wrap text={text} />
        </Notice>
      ))}
      <Table
        label="Backed-up objects"
        columns={columnsOf(props, run)}
        rows={entries}
        rowKey={(entry) => `${entry.kind === 'object' && entry.versionId}${entry.path}`}
        empty={<Empty icon="folder" title={`This run has no ${damaged.count > 0 ? 'readable ' : ''}objects here`} />}
      />
    </>
  );
}

function columnsOf({ source, path, onOpen }: FolderProps, run: ObjectListing['run']): Column<BackedUpEntry>[] {
  const name = (entry: BackedUpEntry) => {
    const text = entry.path.slice(path.length);
    if (entry.kind !== 'object')
      return <Opener text={text} icon={<Icon name="folder" />} onClick={() => onOpen(asFolder(entry.path), run.id)} />;
    const state = entry.isDeleteMarker ? 'Delete marker' : !entry.isLatest && `Old version ${entry.versionId}`;
    return (
      <>
        {text === '' ? <span class="muted">The marker object of this folder</span> : <Name wrap text={text} />}
        {state && <div class="muted small">{state}</div>}
      </>
    );
  };
  const size = (entry: BackedUpEntry) => entry.kind === 'object' && !entry.isDeleteMarker && formatBytes(entry.size);
  const restore = (entry: BackedUpEntry) =>
    !(entry.kind === 'object' && (entry.isDeleteMarker || entry.path === path)) && (
      <Button small label={`Restore ${entry.name}`} onClick={() => showEntryRestore(source, run, entry)}>
        Restore
      </Button>
    );
  return [
    { header: 'Name', kind: 'main', cell: name },
    { header: 'Size', kind: 'number', cell: size },
    {
      header: 'Modified',
      hide: 'narrow',
      cell: (entry) => entry.kind === 'object' && <Time exact value={entry.modifiedAt} />,
    },
    { header: 'Actions', kind: 'actions', cell: restore },
  ];
}
