/** The form field `file`: the path of a stored image, typed or picked from a bucket. */
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { api } from '../../api.ts';
import { ObjectBrowser, type ObjectLocation } from '../../components/object-browser.tsx';
import { useResource } from '../../resource.ts';
import { Button, Empty, Field, Loaded } from '../../ui.ts';

const PAGE_ROWS = 50;

export function ImageField({ initial }: { initial: string }) {
  const root = useRef<HTMLDivElement>(null);
  const path = useSignal(initial);
  const isBrowsing = useSignal(false);
  const setPath = (text: string) => {
    path.value = text;
  };
  const toggle = () => {
    isBrowsing.value = !isBrowsing.value;
  };
  const pick = (picked: string) => {
    setPath(picked);
    toggle();
    root.current!.querySelector('input')!.focus();
  };
  return (
    <div class="stack" ref={root}>
      <Field
        label="Object"
        value={path.value}
        onChange={setPath}
        placeholder="/ACCOUNT/BUCKET/NAME"
        required
        hint="The first clone unpacks an image such as qcow2. That may take minutes, and continues as a job."
      />
      {/* A text field drops the line breaks in a picked name, which would address another object. */}
      <input type="hidden" name="file" value={path.value} />
      <div class="row">
        <Button small icon="folder" onClick={toggle}>
          {isBrowsing.value ? 'Hide the buckets' : 'Browse the buckets'}
        </Button>
      </div>
      {isBrowsing.value && <Picker onPick={pick} />}
    </div>
  );
}

function Picker({ onPick }: { onPick(path: string): void }) {
  const accounts = useResource((signal) => api('listAccounts', {}, signal), []);
  const opened = useSignal<ObjectLocation | null>(null);
  const open = (location: ObjectLocation) => {
    opened.value = location;
  };
  const rootOf = (account: string) => ({ account, bucket: '', folder: '' });
  return (
    <Loaded resource={accounts}>
      {(all) => {
        // The count is null while the object index is unavailable. The listing then shows the error.
        const names = all.filter(({ containers }) => containers !== 0).map(({ account }) => account);
        if (names.length === 0) return <Empty title="No account has a bucket">Upload an image with S3 or Swift.</Empty>;
        const location = opened.value ?? rootOf(names[0]!);
        return (
          <>
            <Field
              label="Buckets of"
              options={names}
              value={location.account}
              onChange={(name) => open(rootOf(name))}
            />
            <ObjectBrowser location={location} pageRows={PAGE_ROWS} onOpen={open} action="Select" onPick={onPick} />
          </>
        );
      }}
    </Loaded>
  );
}
