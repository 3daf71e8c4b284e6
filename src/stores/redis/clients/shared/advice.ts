/**
 * Pairs of an error message pattern and the advice to show for that connection error. The first matching
 * pattern is used.
 */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [
    /ECONNREFUSED|Connection refused/,
    'nothing is listening there: check the host and port, and that the server is running',
  ],
  [/ENOTFOUND/, 'check the host name'],
  [/EAI_AGAIN/, 'check the host name and the name servers'],
  [/ETIMEDOUT|(HOST|NET)UNREACH/, 'check the address and any firewalls'],
  [
    /no answer within|handshake timed out/,
    'check the address and any firewalls, and that both sides use TLS or neither does',
  ],
  [/connected, but silent/, 'check whether the server hangs, or expects TLS (rediss://)'],
  [/wrong version number/, 'the server does not use TLS on this port'],
  [/alert.*certificate/, 'the server requires a client certificate that it trusts'],
  [/does not match certificate/, 'connect with a host name that the certificate lists'],
  [/certificate has expired/, "renew the server's certificate"],
  [
    /certificate/,
    'to trust the CA that issued the certificate, set NODE_EXTRA_CA_CERTS, ?sslrootcert= or, for ZooKeeper, zookeeper.tls.ca; all need PEM format',
  ],
  [
    /ECONNRESET|EPIPE|Connection is closed|closed the connection|Socket closed|unexpectedly terminated/,
    'the server closed the connection: check its log, and whether it expects TLS',
  ],
  [/\b(WRONGPASS|NOAUTH)\b|password authentication failed|Access denied for user/, 'check user and password'],
  [/No such master/, 'SENTINEL MASTERS lists the names of the monitored primaries'],
  [/cluster support disabled/, 'the server is not a cluster node: connect to it as a single server'],
]

/** Appends matching advice, if any, to the message of a connection error. */
export function withAdvice(reason: string): string {
  const [, advice] = ADVICE.find(([pattern]) => pattern.test(reason)) ?? []
  return advice === undefined || reason.includes(advice) ? reason : `${reason} (${advice})`
}
