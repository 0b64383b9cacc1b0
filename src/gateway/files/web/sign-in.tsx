/** The pages for a browser without a session. */
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { Button, ErrorNotice, Field, Loading, Logo, Notice, Snippet } from '../../web/ui.ts';
import { endNotice, resumeFailure, resumeSession, signIn, signOut } from './session.ts';
import { signInFailure as failure, fetchProviderLabel, NotLinkedError, startSignOn } from './single-sign-on.ts';

function Brand() {
  return (
    <p class="brand">
      <Logo />
      Archipelago
    </p>
  );
}

function Failure({ error }: { error: unknown }) {
  if (!(error instanceof NotLinkedError)) return <ErrorNotice error={error} />;
  return (
    <div class="stack" role="alert">
      <Notice>{error.message}</Notice>
      <Snippet text={error.subject} label="your ID" />
    </div>
  );
}

export function SignInPage() {
  const isBusy = useSignal(false);
  const provider = useSignal<string | null>(null);
  useEffect(() => {
    document.title = 'Sign in · Archipelago';
    if (document.activeElement === document.body) document.querySelector('input')?.focus();
    // Signing in with a key does not depend on this request, and reports the same outage.
    fetchProviderLabel().then(
      (label) => {
        provider.value = label;
      },
      () => undefined,
    );
  }, []);
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (isBusy.value) return;
    const form = new FormData(event.target as HTMLFormElement);
    const [user = '', key = ''] = ['user', 'key'].map((name) => String(form.get(name)).trim());
    [isBusy.value, failure.value] = [true, null];
    try {
      if (!user.includes(':')) throw new Error('enter the account and the user with a colon, as in demo:anna');
      await signIn(user, key);
    } catch (error) {
      failure.value = error;
    }
    isBusy.value = false;
  };
  return (
    <main class="sign-in">
      <Brand />
      <form class="card card-body stack" onSubmit={submit}>
        <h1>Sign in to your files</h1>
        {failure.value === null ? (
          endNotice.value && <Notice>{endNotice.value}</Notice>
        ) : (
          <Failure error={failure.value} />
        )}
        {provider.value !== null && (
          <>
            <Button kind="primary" onClick={startSignOn}>
              Continue with {provider.value}
            </Button>
            <p class="muted small centered">or sign in with a key</p>
          </>
        )}
        <Field label="User" name="user" placeholder="account:user" autocomplete="username" required maxlength={512} />
        <Field label="Key" name="key" type="password" autocomplete="current-password" required maxlength={1024} />
        <button
          type="submit"
          class={provider.value === null ? 'button primary' : 'button'}
          aria-disabled={isBusy.value || undefined}
        >
          Sign in
        </button>
      </form>
      <p class="muted small centered">No key? Ask your account's admin, or the operator of this service.</p>
    </main>
  );
}

/** Shown while the gateway checks a stored token. */
export function ResumePage() {
  return (
    <main class="sign-in">
      <Brand />
      <h1 class="visually-hidden">Your files</h1>
      {resumeFailure.value === null ? (
        <Loading />
      ) : (
        <>
          <ErrorNotice error={resumeFailure.value} retry={resumeSession} />
          <Button onClick={signOut}>Sign out</Button>
        </>
      )}
    </main>
  );
}
