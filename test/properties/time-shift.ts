/** Simulates the passing of time for a database and its clients. */
import { systemClock, type Clock } from '../../src/util/clock.ts'
import type { DialectName, SqlConnection } from '../../src/stores/sql/connections/driver.ts'
import type { EngineDriver } from '../../src/stores/sql/sqlite-driver.ts'

/**
 * For each dialect: the statement that sets a connection's time offset, and the expression that replaces the current
 * time.
 */
const SHIFT_SQL = {
  postgres: {
    setOffset: `SELECT set_config('test.passed', $1::text, false)`,
    now: 'clock_timestamp()',
    shiftedNow: `(clock_timestamp() + current_setting('test.passed')::interval)`,
    value: (ms: number) => `${String(ms)} milliseconds`,
  },
  mysql: {
    setOffset: 'SET @passed = ?',
    now: 'UTC_TIMESTAMP(6)',
    shiftedNow: '(UTC_TIMESTAMP(6) + INTERVAL @passed MICROSECOND)',
    value: (ms: number) => 1_000 * ms,
  },
  // SQLite has no session variables. The histories store no messages, so their table can hold the offset.
  sqlite: {
    setOffset: "REPLACE INTO holdfast_messages VALUES (0, 'passed', ?)",
    now: "unixepoch('subsec')",
    shiftedNow: "(unixepoch('subsec') + (SELECT payload FROM holdfast_messages WHERE id = 0))",
    value: (ms: number) => ms / 1_000,
  },
}

/**
 * Shifts the clocks of the database and the engines together. The offset is a session variable, so that statement
 * texts stay constant and are planned only once.
 */
export class TimeShift {
  offsetMs = 0
  readonly clock: Clock = clockOf(() => this.offsetMs)

  on(driver: EngineDriver): EngineDriver {
    const connect = async (limitMs?: number) => this.#shifted(await driver.connect(limitMs), driver.dialect)
    return withConnect(driver, connect)
  }

  #shifted(connection: SqlConnection, dialect: DialectName): SqlConnection {
    const { setOffset, now, shiftedNow, value } = SHIFT_SQL[dialect]
    let sentOffsetMs = -1
    return {
      run: async (text, values, script) => {
        if (sentOffsetMs !== this.offsetMs) {
          sentOffsetMs = this.offsetMs
          await connection.run(setOffset, [value(sentOffsetMs)])
        }
        const steps = script?.steps.map((step) => ({ ...step, text: step.text.replaceAll(now, shiftedNow) }))
        // The histories lose no power, so they need no fsync.
        return connection.run(
          text.replaceAll(now, shiftedNow),
          values,
          steps && { ...script, steps, durable: false },
        )
      },
      onClosed: (listener) => {
        connection.onClosed(listener)
      },
      end: () => connection.end(),
      destroy: () => {
        connection.destroy()
      },
    }
  }
}

function withConnect(driver: EngineDriver, connect: EngineDriver['connect']): EngineDriver {
  return Object.create(driver, { connect: { value: connect } }) as EngineDriver
}

function clockOf(offsetMs: () => number): Clock {
  return {
    now: () => systemClock.now() + offsetMs(),
    wall: () => systemClock.wall() + offsetMs(),
    uptime: () => systemClock.uptime() + offsetMs(),
    setTimer: (callback, delayMs, keepAlive) => systemClock.setTimer(callback, delayMs, keepAlive),
  }
}

/** Returns a driver that reuses one connection, for engines that run one after another. `end` closes the connection. */
export function reuseConnection(driver: EngineDriver): {
  readonly driver: EngineDriver
  readonly end: () => Promise<void>
} {
  let opened: Promise<SqlConnection> | undefined
  const open = async (limitMs?: number): Promise<SqlConnection> => {
    const connection = await driver.connect(limitMs)
    // MySQL closes a connection that has been idle for too long.
    connection.onClosed(() => (opened = undefined))
    return connection
  }
  const connect = async (limitMs?: number): Promise<SqlConnection> => {
    const connection = await (opened ??= open(limitMs))
    const listeners: (() => void)[] = []
    const close = (): void => {
      for (const listener of listeners) listener()
    }
    return {
      run: (text, values, script) => connection.run(text, values, script),
      onClosed: (listener) => listeners.push(listener),
      end: () => {
        close()
        return Promise.resolve()
      },
      destroy: close,
    }
  }
  return { driver: withConnect(driver, connect), end: async () => (await opened)?.end() }
}
