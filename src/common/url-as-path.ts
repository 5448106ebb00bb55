/**
 * Why a text that should be a path is refused; absent: it is not a URL. A file system would take
 * `s3://bucket/x` for the local folder `s3:`. Only the scheme is shown: a URL may hold a password.
 */
export function urlProblem(path: string): string | undefined {
  const [scheme] = /^\s*[a-z][a-z\d+.-]+:\/\//i.exec(path) ?? [];
  if (scheme === undefined) return undefined;
  const problem = `${scheme.trim()}… is a URL, and a path on this machine is needed`;
  return /file:/i.test(scheme) ? `${problem}: leave out file://` : problem;
}
