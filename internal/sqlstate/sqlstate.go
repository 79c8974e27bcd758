// Package sqlstate lists the error codes that pgherd reports or recognizes. The names are the condition
// names of the PostgreSQL documentation, appendix A; the longest are shortened.
package sqlstate

import "errors"

// The codes are in the order of the appendix. Their first two characters are the class.
const (
	SuccessfulCompletion         = "00000"
	Warning                      = "01000"
	ConnectionException          = "08000"
	UnableToEstablishConnection  = "08001"
	ConnectionFailure            = "08006"
	TransactionResolutionUnknown = "08007"
	ProtocolViolation            = "08P01"
	FeatureNotSupported          = "0A000"
	CardinalityViolation         = "21000"
	NumericValueOutOfRange       = "22003"
	NullValueNotAllowed          = "22004"
	InvalidDatetimeFormat        = "22007"
	DatetimeFieldOverflow        = "22008"
	SubstringError               = "22011"
	DivisionByZero               = "22012"
	InvalidArgumentForNtile      = "22014"
	InvalidArgumentForNthValue   = "22016"
	InvalidRegularExpression     = "2201B"
	InvalidRowCountInLimit       = "2201W"
	InvalidParameterValue        = "22023"
	InvalidEscapeSequence        = "22025"
	InvalidTextRepresentation    = "22P02"
	InvalidBinaryRepresentation  = "22P03"
	ActiveTransaction            = "25001"
	ReadOnlyTransaction          = "25006"
	InFailedTransaction          = "25P02"
	IdleInTransactionTimeout     = "25P03"
	TransactionTimeout           = "25P04"
	InvalidStatementName         = "26000"
	InvalidAuthorization         = "28000"
	InvalidPassword              = "28P01"
	InvalidCursorName            = "34000"
	InvalidCatalogName           = "3D000"
	InvalidSchemaName            = "3F000"
	SerializationFailure         = "40001"
	DeadlockDetected             = "40P01"
	InsufficientPrivilege        = "42501"
	SyntaxError                  = "42601"
	InvalidName                  = "42602"
	AmbiguousColumn              = "42702"
	UndefinedColumn              = "42703"
	UndefinedObject              = "42704"
	DuplicateObject              = "42710"
	DuplicateAlias               = "42712"
	GroupingError                = "42803"
	DatatypeMismatch             = "42804"
	WrongObjectType              = "42809"
	CannotCoerce                 = "42846"
	UndefinedFunction            = "42883"
	UndefinedTable               = "42P01"
	UndefinedParameter           = "42P02"
	DuplicateCursor              = "42P03"
	DuplicatePreparedStatement   = "42P05"
	InvalidColumnReference       = "42P10"
	WindowingError               = "42P20"
	InsufficientResources        = "53000"
	DiskFull                     = "53100"
	OutOfMemory                  = "53200"
	TooManyConnections           = "53300"
	ConfigurationLimitExceeded   = "53400"
	ProgramLimitExceeded         = "54000"
	StatementTooComplex          = "54001"
	TooManyColumns               = "54011"
	NotInPrerequisiteState       = "55000"
	ObjectInUse                  = "55006"
	CannotChangeParameter        = "55P02"
	LockNotAvailable             = "55P03"
	QueryCanceled                = "57014"
	AdminShutdown                = "57P01" // This follows pg_terminate_backend, a stop of the node or the death of its postmaster.
	CrashShutdown                = "57P02"
	CannotConnectNow             = "57P03"
	DatabaseDropped              = "57P04"
	IdleSessionTimeout           = "57P05" // The backend was waiting for a command outside a transaction, and has read none.
	SystemError                  = "58000"
	IOError                      = "58030"
	UndefinedFile                = "58P01"
	ConfigFileError              = "F0000"
	InternalError                = "XX000"
	DataCorrupted                = "XX001"
	IndexCorrupted               = "XX002"
)

// Of returns the code of the first error in the chain of err that has a method SQLState, or "". The
// errors of pgx have that method too.
func Of(err error) string {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState()
	}
	return ""
}
