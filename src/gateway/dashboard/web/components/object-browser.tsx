/** Lists the buckets of an account, and the objects of a bucket as folders. It loads one page at a time. */
import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import type { BucketView, ObjectEntryView } from '../../../../api/buckets.ts';
import { Button } from '../../../web/components/button.tsx';
import { Search } from '../../../web/components/form.tsx';
import { Icon } from '../../../web/components/icon.tsx';
import { CursorPager, showFirstRow } from '../../../web/components/pager.tsx';
import { Empty, Loaded, Loading } from '../../../web/components/states.tsx';
import { type Column, Table } from '../../../web/components/table.tsx';
import { Name, Time } from '../../../web/components/text.tsx';
import { formatBytes, formatCount } from '../../../web/format.ts';
import { api } from '../api.ts';
import { useResource } from '../resource.ts';
import { PublicBadge } from './public-badge.tsx';

export interface ObjectLocation {
  account: string;
  /** Empty for the list of buckets. */
  bucket: string;
  /** Empty, or a common prefix with its slash. */
  folder: string;
}

interface BrowserProps {
  location: ObjectLocation;
  pageRows: number;
  onOpen(location: ObjectLocation): void;
  /** The text of the button beside each object. */
  action: string;
  /** Receives `/ACCOUNT/BUCKET/NAME`. */
  onPick(path: string): void;
}

export function ObjectBrowser(props: BrowserProps) {
  const root = useRef<HTMLDivElement>(null);
  const onOpen = (location: ObjectLocation) => {
    // The button that has the focus is about to disappear.
    root.current!.focus({ preventScroll: true });
    showFirstRow(root.current!);
    props.onOpen(location);
  };
  return (
    <div class="object-browser" ref={root} tabindex={-1}>
      <Listing {...props} onOpen={onOpen} key={JSON.stringify(props.location)} />
    </div>
  );
}

function Listing(props: BrowserProps) {
  const { account, bucket, folder } = props.location;
  /** `markers` has the `after` of each page from the second to the current one. */
  const position = useMemo(() => signal({ search: '', markers: [] as string[] }), []);
  const { search, markers } = position.value;
  const query = { prefix: folder + search, after: markers.at(-1) ?? '', limit: props.pageRows };
  const page = useResource(
    async (signal) =>
      bucket === ''
        ? await api('listBuckets', { account, query }, signal)
        : await api('listObjects', { account, query: { ...query, bucket, delimiter: '/' } }, signal),
    [query.prefix, query.after],
    { keepPrevious: true },
  );
  const show = (search: string, markers: string[] = []) => {
    position.value = { search, markers };
  };
  const noun = bucket === '' ? 'bucket' : 'object';
  const next = page.data?.next ?? null;
  const isPaged = markers.length > 0 || next !== null;
  const empty =
    search === '' || isPaged ? (
      <Empty icon="folder" title={`No ${noun}s${isPaged ? ' on this page' : ''}`} />
    ) : (
      <Empty icon="search" title={`No ${noun} has this prefix`} />
    );
  const table = { empty: page.isPrevious ? <Loading /> : empty, rowKey: ({ name }: { name: string }) => name };
  return (
    <>
      <div class="toolbar">
        <Trail {...props} />
        <Search label={`Find ${noun}s by prefix`} value={search} onChange={show} />
      </div>
      <div aria-busy={page.isPrevious}>
        <Loaded resource={page}>
          {(data) =>
            'buckets' in data ? (
              <Table {...table} label="Buckets" columns={bucketColumns(props)} rows={data.buckets} />
            ) : (
              <Table {...table} label="Objects" columns={objectColumns(props)} rows={data.entries} />
            )
          }
        </Loaded>
      </div>
      <CursorPager
        markers={markers}
        next={next}
        isLoading={page.isPrevious}
        onTurn={(target) => show(search, target)}
      />
    </>
  );
}

function Trail({ location: { account, bucket, folder }, onOpen }: BrowserProps) {
  const parts = folder.match(/[^/]*\/|[^/]+/g) ?? [];
  const step = (text: string, bucket: string, folder: string) => (
    <Opener text={text} onClick={() => onOpen({ account, bucket, folder })} />
  );
  return (
    <nav class="trail" aria-label="Location">
      {step(`${account}/`, '', '')}
      {bucket !== '' && step(`${bucket}/`, bucket, '')}
      {parts.map((part, index) => step(part, bucket, parts.slice(0, index + 1).join('')))}
    </nav>
  );
}

export function Opener({ text, icon, onClick }: { text: string; icon?: ComponentChildren; onClick(): void }) {
  return (
    <button type="button" class="opener" onClick={onClick}>
      {icon}
      <Name text={text} />
    </button>
  );
}

function bucketColumns({ location: { account }, onOpen }: BrowserProps): Column<BucketView>[] {
  const opener = ({ name, public: flag }: BucketView) => (
    <div class="row">
      <Opener text={name} icon={<Icon name="folder" />} onClick={() => onOpen({ account, bucket: name, folder: '' })} />
      <PublicBadge flag={flag} />
    </div>
  );
  return [
    { header: 'Bucket', kind: 'main', cell: opener },
    { header: 'Objects', kind: 'number', cell: ({ objects }) => formatCount(objects) },
    { header: 'Size', kind: 'number', cell: ({ bytes }) => formatBytes(bytes) },
  ];
}

/** Clients guess types from names, and some take `.raw` for a photo, so only unambiguous types count. */
const isDocument = (name: string, contentType: string) =>
  /^(text|audio|video)\/|^image\/(png|jpeg|gif|webp|svg)|^application\/(pdf|json)/.test(contentType) &&
  !/\.(raw|img|iso|qcow2|vmdk|vhdx?)$/i.test(name);

function objectColumns({ location, onOpen, action, onPick }: BrowserProps): Column<ObjectEntryView>[] {
  const { account, bucket, folder } = location;
  const nameCell = (entry: ObjectEntryView) => {
    const { name } = entry;
    if (name === folder) return <span class="muted">The marker object of this folder</span>;
    const text = name.slice(folder.length);
    if (entry.kind === 'object')
      return (
        <>
          <Name wrap text={text} />
          {entry.public && (
            <>
              {' '}
              <PublicBadge flag />
            </>
          )}
        </>
      );
    return <Opener text={text} icon={<Icon name="folder" />} onClick={() => onOpen({ ...location, folder: name })} />;
  };
  const ofObject =
    (cell: (object: Extract<ObjectEntryView, { kind: 'object' }>) => ComponentChildren) => (entry: ObjectEntryView) =>
      entry.kind === 'object' && cell(entry);
  const pick = ofObject(
    ({ name, bytes, contentType }) =>
      bytes !== 0 &&
      !isDocument(name, contentType) && (
        <Button small label={`${action} ${name}`} onClick={() => onPick(`/${account}/${bucket}/${name}`)}>
          {action}
        </Button>
      ),
  );
  return [
    { header: 'Name', kind: 'main', cell: nameCell },
    { header: 'Size', kind: 'number', cell: ofObject(({ bytes }) => formatBytes(bytes)) },
    { header: 'Type', hide: 'medium', cell: ofObject(({ contentType }) => <Name text={contentType} />) },
    { header: 'Modified', hide: 'narrow', cell: ofObject(({ modifiedAt }) => <Time value={modifiedAt} />) },
    { header: 'Actions', kind: 'actions', cell: pick },
  ];
}
